//! A part of many runs, for machines that share them: `3/16`.

use std::str::FromStr;

/// The `place`-th of `of` parts, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Shard {
    place: u64,
    of: u64,
}

/// Most parts.
const MOST: u64 = 100_000;

impl Shard {
    /// The shard that a folder's name stands for.
    pub fn of_folder(name: &str) -> Option<Self> {
        Self::read(&name.strip_prefix("shard-")?.replace("-of-", "/"), &|_| None).ok()
    }

    /// All shards of the same hunt.
    pub fn all(self) -> impl Iterator<Item = Self> {
        (0..self.of.min(MOST)).map(move |place| Self { place, ..self })
    }

    /// Whether a run is in it, by its number.
    pub const fn has(self, number: u64) -> bool {
        number % self.of == self.place
    }

    /// How many of the first `all` runs are in it.
    pub const fn count(self, all: u64) -> u64 {
        all / self.of + (all % self.of > self.place) as u64
    }

    /// The name of its own folder.
    pub fn folder(self) -> String {
        format!("shard-{}-of-{}", self.place + 1, self.of)
    }

    /// Reads `3/16`; or `auto`, where Slurm's array or Kubernetes' indexed Job tells the place, and `auto/16` where it does not tell how
    /// many there are.
    fn read(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, String> {
        let (place, of) = text.split_once('/').map_or((text, None), |(place, of)| (place, Some(of)));
        let refuse = || format!("`{text}` is not a shard; write one such as 3/16, or auto");
        let number = |text: &str| text.parse::<u64>().map_err(|_| refuse());
        let known = |name: &str| variable(name).and_then(|text| text.parse::<u64>().ok());
        let mut of = of.map(number).transpose()?;
        let place = if place == "auto" {
            match (known("SLURM_ARRAY_TASK_ID"), known("JOB_COMPLETION_INDEX")) {
                (Some(id), _) => {
                    let array = |name: &str| known(&format!("SLURM_ARRAY_TASK_{name}"));
                    let (first, step, count) =
                        (array("MIN").unwrap_or(0), array("STEP").unwrap_or(1).max(1), array("COUNT"));
                    // Slurm describes only the tasks that were submitted, so a task that is run again looks like the first.
                    let has_gaps = array("MAX")
                        .zip(count)
                        .is_some_and(|(last, count)| last.saturating_sub(first) / step + 1 != count);
                    let is_part = of
                        .zip(count)
                        .map_or(count == Some(1) && id > 1, |(of, count)| of != count && (first > 1 || step > 1));
                    if has_gaps || is_part {
                        let of = of.map_or_else(|| "N".into(), |of| of.to_string());
                        return Err(format!(
                            "this job is only a part of a Slurm array, so `auto` cannot tell the shard of task {id}; if the tasks \
                             count from 1, write {id}/{of}, or $SLURM_ARRAY_TASK_ID/{of} in the script"
                        ));
                    }
                    of = of.or(count);
                    id.saturating_sub(first) / step
                }
                (None, Some(index)) => index,
                (None, None) => {
                    return Err("neither SLURM_ARRAY_TASK_ID nor JOB_COMPLETION_INDEX is set, so this is not a job \
                                array; write a shard such as 3/16"
                        .into());
                }
            }
        } else {
            number(place)?.checked_sub(1).ok_or_else(refuse)?
        };
        let of = of.ok_or("the number of shards is unknown; write auto/16")?;
        if of > MOST {
            return Err(format!("{of} shards exceed the limit of {MOST}"));
        }
        if place >= of {
            return Err(format!("there is no shard {} of {of}", place + 1));
        }
        Ok(Self { place, of })
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::read(text, &|name| std::env::var(name).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_is_written_or_that_of_the_job() {
        let array = |values: [&'static str; 5]| -> Vec<_> {
            ["ID", "MIN", "MAX", "STEP", "COUNT"]
                .map(|name| format!("SLURM_ARRAY_TASK_{name}"))
                .into_iter()
                .zip(values)
                .collect()
        };
        let (slurm, again, list) =
            (array(["13", "5", "13", "4", "3"]), array(["7", "7", "7", "1", "1"]), array(["9", "3", "9", "1", "3"]));
        let kubernetes = [("JOB_COMPLETION_INDEX".to_owned(), "2")];
        type Row<'a> = (&'a str, &'a [(String, &'a str)], Option<(u64, u64)>);
        let rows: [Row<'_>; 18] = [
            ("3/16", &[], Some((2, 16))),
            ("16/16", &slurm, Some((15, 16))),
            ("auto", &slurm, Some((2, 3))),
            ("auto/3", &slurm, Some((2, 3))),
            ("auto/4", &slurm, None),
            ("auto/16", &again, None),
            ("auto", &again, None),
            ("7/16", &again, Some((6, 16))),
            ("auto", &list, None),
            ("auto/4", &kubernetes, Some((2, 4))),
            ("auto", &kubernetes, None),
            ("auto/2", &kubernetes, None),
            ("auto/4", &[], None),
            ("0/4", &[], None),
            ("5/4", &[], None),
            ("1/0", &[], None),
            ("1/999999", &[], None),
            ("x", &[], None),
        ];
        for (text, variables, want) in rows {
            let variable = |name: &str| Some(variables.iter().find(|(known, _)| known == name)?.1.to_owned());
            let got = Shard::read(text, &variable);
            assert_eq!(got.as_ref().ok().map(|shard| (shard.place, shard.of)), want, "{text}: {got:?}");
        }
    }

    #[test]
    fn every_run_is_in_one_part() {
        let parts: Vec<Shard> = (0..3).map(|place| Shard { place, of: 3 }).collect();
        assert!((0..10).all(|number| parts.iter().filter(|part| part.has(number)).count() == 1));
        assert_eq!(parts.iter().map(|part| part.count(10)).collect::<Vec<_>>(), [4, 3, 3]);
    }
}
