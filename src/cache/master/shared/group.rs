//! A master of a shared journal: stands by, takes over when ZooKeeper chooses it, and leads until the journal says otherwise.

use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use stormglass_planted::Bug;
use stormglass_planted::thresholds::Threshold;
use stormglass_planted::{reachable, sometimes};

use super::SharedJournal;
use super::election::{Ballot, Candidate};
use super::folder::{Folder, Log, Mark};
use super::reader::{Reader, Trouble, checkpoint};
use crate::base::lock;
use crate::journal::{Batch, JournalError, encode_frame};
use crate::master::MasterError;
use crate::master::config::MasterConfig;
use crate::master::group::{Group, Standing, Waiting, leads};
use crate::master::members::NodeId;
use crate::master::replica::{Entry, Replica};
use crate::master::state::{Command, Reply};
use crate::observe::{EntryId, Observer, Role};
use crate::rt::chan::{Notify, mpsc, oneshot, watch};
use crate::rt::task::Scope;
use crate::rt::time::{Duration, sleep, timeout};
use crate::rt::{Either, select2};
use crate::ufs::hdfs::{HdfsError, HdfsUrl};
use crate::wire::{FsError, FsResult};
use crate::zookeeper::is_path;

/// How often a standby looks into the journal, as in Tachyon.
const TAIL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a master that is told to stop waits until ZooKeeper knows.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// Commands that one frame takes, at most.
const GROUP_MAX: usize = 1000;

/// One master's part.
struct SharedGroup {
    config: MasterConfig,
    folder: Arc<Folder>,
    replica: Replica,
    observer: Arc<Observer>,
    place: Mutex<Place>,
    ballot: watch::Receiver<Ballot>,
    resign: Arc<Notify>,
    doubt: Arc<Notify>,
    step_back: Arc<Notify>,
    fit: watch::Sender<bool>,
    /// Stands for election; ends with this.
    _election: Scope,
}

/// How this master stands.
#[derive(Default)]
struct Place {
    /// The latest term that it heard of.
    term: u64,
    /// While it leads in that term.
    office: Option<Office>,
}

/// What the loop that writes the journal is asked.
enum Work {
    /// To journal a command.
    Write(Waiting),
    /// Whether this master still writes it.
    Confirm(oneshot::Sender<FsResult<()>>),
}

/// To that loop.
type Office = mpsc::UnboundedSender<Work>;

/// Why an office ended.
type Ended = Result<(), Trouble>;

/// Begins to stand for election; the journal is read later.
///
/// # Errors
/// [`MasterError::Config`].
pub fn open(
    config: &MasterConfig,
    shared: &SharedJournal,
    observer: &Arc<Observer>,
) -> Result<(Arc<dyn Group>, Replica), MasterError> {
    let dir: HdfsUrl = shared.folder.parse().map_err(|error| MasterError::Config(format!("{error}")))?;
    if shared.zookeeper.is_empty() {
        return Err(MasterError::Config("a shared journal needs ZooKeeper: name its servers".into()));
    }
    if !is_path(&shared.election) {
        let path = &shared.election;
        return Err(MasterError::Config(format!("{path:?} is no path in ZooKeeper: write one such as /election")));
    }
    let (tell, ballot) = watch::channel(Ballot::default());
    let [resign, doubt, step_back] = [(); 3].map(|()| Arc::new(Notify::new()));
    let address = config.members.get(&config.id).map(|peer| peer.rpc.to_string()).unwrap_or_default();
    let fit = watch::channel(true).0;
    let candidate = Candidate {
        config: shared.clone(),
        address,
        ballot: tell,
        resign: resign.clone(),
        doubt: doubt.clone(),
        step_back: step_back.clone(),
        fit: fit.subscribe(),
    };
    let election = Scope::new();
    election.spawn("election", candidate.stand());
    let replica = Replica::new(observer.clone(), config.retry_cache);
    let group = SharedGroup {
        config: config.clone(),
        folder: Arc::new(Folder::new(dir)),
        replica: replica.clone(),
        observer: observer.clone(),
        place: Mutex::default(),
        ballot,
        resign,
        doubt,
        step_back,
        fit,
        _election: election,
    };
    Ok((Arc::new(group), replica))
}

impl SharedGroup {
    fn tell(&self, role: Role) {
        self.replica.tell();
        let applied = self.replica.applied();
        let term = {
            let mut place = lock(&self.place);
            place.term = place.term.max(applied.map_or(0, |id| id.term));
            place.term
        };
        let leader = self.leader();
        self.observer.update(|facts| {
            (facts.term, facts.role, facts.leader, facts.may_vote) = (term, role, leader, true);
            (facts.committed, facts.last_log) = (applied, applied.map(|id| id.index));
        });
    }

    fn leader(&self) -> Option<NodeId> {
        let ballot = self.ballot.borrow();
        let leader = ballot.leader.as_deref()?;
        self.config.members.iter().find(|(_, peer)| &*peer.rpc == leader).map(|(id, _)| *id)
    }

    /// Follows the journal until ZooKeeper chooses this master, and says so after its answer number `after`. Gives which choice
    /// that was.
    async fn stand_by(&self, reader: &mut Reader, after: u64) -> Result<u64, MasterError> {
        let is_chosen = |ballot: &Ballot| ballot.leads && ballot.heard > after && *self.fit.borrow();
        let mut ballot = self.ballot.clone();
        loop {
            let followed = reader.catch_up(&self.folder).await;
            let fit = followed.is_ok();
            self.fit.send_if_modified(|before| std::mem::replace(before, fit) != fit);
            match followed {
                Ok(found) if found.formatted.is_none() => {
                    let folder = self.config.shared.as_ref().map(|shared| shared.folder.as_str()).unwrap_or_default();
                    return Err(MasterError::Config(format!(
                        "Tachyon was not formatted! There is no journal in {folder}"
                    )));
                }
                Ok(_) => self.tell(Role::Follower),
                Err(Trouble::Journal(error)) => return Err(MasterError::Journal(error.into())),
                Err(error @ Trouble::Formatted) => return Err(MasterError::Config(error.to_string())),
                Err(Trouble::Hdfs(error)) => tracing::info!(%error, "cannot follow the journal"),
            }
            let chosen =
                Some(&*ballot.borrow_and_update()).filter(|ballot| is_chosen(ballot)).map(|ballot| ballot.chosen);
            if let Some(chosen) = chosen {
                return Ok(chosen);
            }
            if ballot.borrow().resigned {
                return Err(MasterError::Config("the master has resigned".into()));
            }
            let _changed = timeout(TAIL_INTERVAL, ballot.wait_for(|ballot| is_chosen(ballot) || ballot.resigned)).await;
        }
    }

    /// Shuts whoever led before out, reads to the end, and claims the next log: its number is the term. None if another master
    /// wants it too.
    async fn take_over(&self, reader: &mut Reader) -> Result<Option<Log>, Trouble> {
        let term = self.folder.fence().await? + 1;
        reader.catch_up(&self.folder).await?;
        let id = EntryId { term, index: self.replica.applied().map_or(0, |id| id.index) + 1 };
        let mut first = Batch::new();
        first.append(id.index, id.term, &[]);
        let frame = Bytes::from(encode_frame(0, &first)?);
        let length = frame.len();
        let Some(own) = self.folder.claim(term, frame, &reader.formatted).await? else { return Ok(None) };
        reader.begin(term);
        reader.wrote(length);
        self.replica.apply(id, Entry::TermBegan);
        Ok(Some(own))
    }

    /// Does what it is asked, until the journal takes nothing more or another master is chosen.
    async fn lead(
        &self,
        reader: &mut Reader,
        (mut own, chosen): (Log, u64),
        mut work: mpsc::UnboundedReceiver<Work>,
    ) -> Ended {
        let mut ballot = self.ballot.clone();
        let (term, mut unsaved) = (own.number, 0);
        let saving = Scope::new();
        loop {
            let deposed = ballot.wait_for(|ballot| !ballot.leads || ballot.chosen != chosen);
            let Either::Left(Some(first)) = select2(work.recv(), deposed).await else { return Ok(()) };
            let (mut commands, mut questions) = (Vec::new(), Vec::new());
            let mut next = Some(first);
            while let Some(asked) = next {
                match asked {
                    Work::Write(command) => commands.push(command),
                    Work::Confirm(question) => questions.push(question),
                }
                next = if Threshold::SharedBatch.exceeded(GROUP_MAX, commands.len() + 1) {
                    None
                } else {
                    work.try_recv().ok()
                };
            }
            // A log that takes a write is this master's still, and so is one that has its name.
            if commands.is_empty() {
                if !self.folder.is_open(&own).await? {
                    return Ok(());
                }
            } else {
                unsaved += commands.len() as u64;
                self.journal(reader, (&own, term), commands).await?;
                self.tell(Role::Leader);
            }
            questions.into_iter().for_each(|question| drop(question.send(Ok(()))));
            if unsaved >= self.config.raft.snapshot_every {
                unsaved = 0;
                // Another log, so that a checkpoint can take the place of those before.
                if !self.folder.close(&own).await? {
                    return Ok(());
                }
                let Some(next) = self.folder.claim(own.number + 1, Bytes::new(), &reader.formatted).await? else {
                    return Ok(());
                };
                reader.begin(next.number);
                own = next;
                saving.spawn(
                    "checkpoint",
                    save(self.folder.clone(), (reader.log, reader.formatted.clone()), checkpoint(&self.replica)),
                );
            }
        }
    }

    /// Journals commands in one frame, applies them, and answers each.
    async fn journal(&self, reader: &mut Reader, (own, term): (&Log, u64), group: Vec<Waiting>) -> Ended {
        let begins = self.replica.applied().map_or(0, |id| id.index) + 1;
        let mut batch = Batch::new();
        for (index, (command, _)) in (begins..).zip(&group) {
            let payload = postcard::to_vec(command).map_err(|_| JournalError::TooLarge(0))?;
            batch.append(index, term, &payload);
        }
        let frame = Bytes::from(encode_frame(reader.frame, &batch)?);
        let mut written = self.folder.append(own, frame.clone()).await;
        if Bug::AppendRepeated.is_planted() && matches!(written, Err(HdfsError::Silent(_))) {
            written = self.folder.append(own, frame.clone()).await;
        }
        // Whether it is there is not known after an error: the journal is read anew then.
        written?;
        reader.wrote(frame.len());
        for (index, (command, waiting)) in (begins..).zip(group) {
            let reply = self.replica.apply(EntryId { term, index }, Entry::Command(&command));
            let _gone = waiting.send(Ok(reply));
        }
        Ok(())
    }

    /// Asks the loop that writes the journal; none if there is none.
    fn ask<T>(&self, ask: impl FnOnce(oneshot::Sender<T>) -> Work) -> Option<oneshot::Receiver<T>> {
        let office = lock(&self.place).office.clone()?;
        let (tell, answer) = oneshot::channel();
        office.send(ask(tell)).is_ok().then_some(answer)
    }
}

/// Puts a checkpoint before a log.
async fn save(folder: Arc<Folder>, (before, mark): (u64, Mark), image: io::Result<Vec<u8>>) {
    let Ok(image) = image else { return };
    match folder.save(before, image.into(), &mark).await {
        Ok(()) => reachable!(SharedCheckpoint),
        Err(error) => tracing::warn!(%error, "no checkpoint; the journal grows until there is one"),
    }
}

/// An answer from a term that may have ended meanwhile.
async fn answered<T>(answer: Option<oneshot::Receiver<FsResult<T>>>) -> FsResult<T> {
    match answer {
        Some(answer) => answer.await.unwrap_or_else(|_| Err(FsError::Unavailable("the term of office is over".into()))),
        None => Err(FsError::NotLeader { hint: None }),
    }
}

impl Group for SharedGroup {
    fn standing(&self) -> Standing {
        let (term, leads) = {
            let place = lock(&self.place);
            (place.term, place.office.is_some())
        };
        // Whether ZooKeeper is there or not: the journal knows who writes it.
        Standing { term, leads, leader: self.leader(), unsure: None }
    }

    /// The masters do not speak to each other.
    fn heard(&self) -> Vec<NodeId> {
        [Some(self.config.id), self.leader().filter(|leader| *leader != self.config.id)].into_iter().flatten().collect()
    }

    fn propose(&self, command: Command) -> BoxFuture<'_, FsResult<Reply>> {
        Box::pin(answered(self.ask(|tell| Work::Write((command, tell)))))
    }

    fn write(&self, term: u64, commands: Vec<Waiting>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let leads = leads(self, term);
            let ask = |command| leads.then(|| self.ask(|tell| Work::Write((command, tell)))).flatten();
            let begun: Vec<_> = commands.into_iter().map(|(command, waiting)| (waiting, ask(command))).collect();
            for (waiting, answer) in begun {
                let _gone = waiting.send(answered(answer).await);
            }
        })
    }

    /// As long as the journal's last log is this master's, nobody else can have changed anything.
    fn confirm(&self) -> BoxFuture<'_, FsResult<()>> {
        Box::pin(answered(self.ask(Work::Confirm)))
    }

    fn serve(&self, _: &Scope) {}

    fn join(&self, _: &Scope) {}

    fn follow<'a>(&'a self, leads: &'a mut (dyn FnMut(Option<u64>) + Send)) -> BoxFuture<'a, MasterError> {
        Box::pin(async move {
            let mut reader = Reader::new(self.replica.clone());
            let mut after = 0;
            loop {
                leads(None);
                let chosen = match self.stand_by(&mut reader, after).await {
                    Ok(chosen) => chosen,
                    Err(error) => return error,
                };
                let ended = match self.take_over(&mut reader).await {
                    Ok(Some(own)) => {
                        let term = own.number;
                        let (work, asked) = mpsc::unbounded_channel();
                        *lock(&self.place) = Place { term, office: Some(work) };
                        self.tell(Role::Leader);
                        leads(Some(term));
                        let ended = self.lead(&mut reader, (own, chosen), asked).await;
                        lock(&self.place).office = None;
                        leads(None);
                        self.tell(Role::Follower);
                        ended
                    }
                    other => other.map(drop),
                };
                match ended {
                    Err(Trouble::Journal(error)) => return MasterError::Journal(error.into()),
                    Err(Trouble::Hdfs(error)) => {
                        sometimes!(error.is_missing(), LeaderFenced);
                        tracing::warn!(%error, "the journal takes nothing more from this master");
                        if !error.is_missing() {
                            self.step_back.notify_one();
                        }
                    }
                    // It stands by next, and ends there.
                    Ok(()) | Err(Trouble::Formatted) => {}
                }
                // Whoever took the journal was chosen since, and this master may not have heard: it would take it back for ever.
                after = self.ballot.borrow().heard;
                self.doubt.notify_one();
                sleep(TAIL_INTERVAL).await;
            }
        })
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.resign.notify_one() })
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.resign.notify_one();
            let mut ballot = self.ballot.clone();
            let _late = timeout(STOP_TIMEOUT, ballot.wait_for(|ballot| ballot.resigned)).await;
        })
    }
}
