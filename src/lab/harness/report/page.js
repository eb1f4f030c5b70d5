// Times are microseconds. Texts are other people's: they enter the page as text alone.
const run = JSON.parse(document.getElementById("run").textContent);
const at = (id) => document.getElementById(id);
const lanes = at("lanes"), canvas = at("picture"), pen = canvas.getContext("2d");
const LANE = 36, CALL_ROW = 11, MOST_CALL_ROWS = 4, HEAD = 40, NAMES = 190, MOST_ARROWS = 2500, MOST_ROWS = 150;
const end = Math.max(run.ended, 1);
const seconds = (t, digits = 3) => (t / 1e6).toFixed(digits) + " s";
const clamp = (x, low, high) => Math.min(Math.max(x, low), high);

// What there is, one list in the order of time: [time, host, kind, text, mark].
const events = [
  ...run.steps.map(([t, text]) => [t, -1, "step", text, ""]),
  ...run.faults.map((f) => [f.at, f.hosts[0] ?? -1, "fault", f.text, ""]),
  ...run.milestones.map((m) => [m.at, m.hosts[0] ?? -1, "milestone", m.text, ""]),
  ...run.operations.map((o) => [o.from, o.host, "op", `${o.asker}: ${o.call} → ${o.outcome ?? "no answer"}`, o.proof ? "proof" : ""]),
  ...run.logs.map(([t, host, level, text]) => [t, host, "log", text, level]),
  ...run.moves.map(([t, from, to, word, conn, bytes]) => to < 0
    ? [t, from, "disk", run.words[word] + (bytes ? `, ${bytes} bytes` : ""), ""]
    : [t, from, "net", `${run.words[word]} to ${run.hosts[to]}, connection ${conn}${bytes ? `, ${bytes} bytes` : ""}`, ""]),
].sort((a, b) => a[0] - b[0]);
const messages = run.moves.filter((move) => move[2] >= 0);

/**
 * Gives each operation a `row` in its lane, so that calls which run at once stand below each other. One that finds no free row
 * is `crowded` into the last one, without its text. Returns how many rows each lane has.
 */
const stackOperations = () => {
  const busyUntil = run.hosts.map(() => [0]);
  for (const operation of run.operations.filter(({ host }) => host >= 0).sort((a, b) => a.from - b.from)) {
    const rows = busyUntil[operation.host];
    const free = rows.findIndex((until) => until <= operation.from);
    operation.crowded = free < 0 && rows.length === MOST_CALL_ROWS;
    operation.row = free < 0 ? Math.min(rows.length, MOST_CALL_ROWS - 1) : free;
    if (!operation.crowded) rows[operation.row] = operation.until ?? end;
  }
  return busyUntil.map((rows) => rows.length);
};
const heights = stackOperations().map((rows) => LANE + (rows - 1) * CALL_ROW);

// The lanes of the applications' pods come first, since their calls are what a user sees.
const callers = new Set(run.operations.map((operation) => operation.host));
const isApplication = (host) => run.hosts[host].startsWith("pod/") && callers.has(host);
const tops = [];
let bottom = HEAD;
for (const host of [...run.hosts.keys()].sort((a, b) => isApplication(b) - isApplication(a))) {
  tops[host] = bottom;
  bottom += heights[host];
}

/** The first place in a sorted list whose time is not before `t`. */
const place = (list, t, time = (entry) => entry[0]) => {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (time(list[middle]) < t) low = middle + 1; else high = middle;
  }
  return low;
};

// A run without a moment that matters is read from its first operation or step on, and not from its boot.
const view = { from: 0, to: end, cursor: run.moment ?? run.operations[0]?.from ?? run.steps[0]?.[0] ?? 0, match: -1 };
let matches = [], foundHosts = new Set();

/** Shows a part of the run, never less than a tenth of a millisecond. */
const look = (from, to) => {
  const span = clamp(to - from, 100, end * 1.04);
  view.from = clamp(from, -end * 0.02, end * 1.02 - span);
  view.to = view.from + span;
  draw();
};
const around = (t, span = view.to - view.from) => { view.cursor = t; look(t - span * 0.6, t + span * 0.4); };
const zoom = (factor, t = view.cursor) => {
  const held = t >= view.from && t <= view.to ? t : (view.from + view.to) / 2;
  look(held - (held - view.from) * factor, held + (view.to - held) * factor);
};

let colours = {};
const readColours = () => {
  const style = getComputedStyle(document.documentElement);
  const probe = document.createElement("i");
  document.body.append(probe);
  for (const name of ["back", "text", "faint", "line", "band", "bad", "warn", "leader", "follower", "candidate", "other", "down", "op", "net", "found", "milestone"]) {
    probe.style.color = style.getPropertyValue("--" + name);
    colours[name] = getComputedStyle(probe).color;
  }
  probe.remove();
};

const x = (t) => NAMES + (t - view.from) / (view.to - view.from) * (canvas.clientWidth - NAMES);
const timeAt = (px) => view.from + (px - NAMES) / (canvas.clientWidth - NAMES) * (view.to - view.from);
const y = (host) => tops[host] - lanes.scrollTop;

const box = (from, to, top, height, colour, alpha = 1) => {
  const left = Math.max(x(from), NAMES), right = Math.min(x(to), canvas.clientWidth);
  if (right < left) return 0;
  pen.globalAlpha = alpha;
  pen.fillStyle = colour;
  pen.fillRect(left, top, Math.max(right - left, 1), height);
  pen.globalAlpha = 1;
  return right - left;
};
const write = (text, left, top, colour, room = 1e4) => {
  if (room < 24) return;
  pen.save();
  pen.beginPath();
  pen.rect(left - 1, top - 12, room, 18);
  pen.clip();
  pen.fillStyle = colour;
  pen.fillText(text, left, top);
  pen.restore();
};

// Words that stand above messages.
let words = [];
let flagLabels = [];

/** The node of a lane's pod at a time, if the lane has one. */
const nodeAt = (host, t) => run.nodes.findLast(([since, own]) => own === host && since <= t)?.[2];

const drawLane = (host) => {
  const top = y(host);
  if (foundHosts.has(host)) box(view.from, view.to, top, heights[host] - 1, colours.found, 0.5);
  for (const { from, to, role, process, term } of run.bands[host] ?? []) {
    if (to < view.from || from > view.to) continue;
    const colour = process === "Down" ? colours.down : process === "Pending" ? colours.warn : colours[role] ?? colours.other;
    const width = box(from, to, top + 2, 11, colour);
    const state = { Up: "", Down: "down", Frozen: "frozen", CutOff: "cut off", Pending: "" }[process];
    const node = process === "Down" ? undefined : nodeAt(host, from);
    const text = [role, term === null ? "" : `term ${term}`, state, node && `on ${node}`].filter(Boolean).join(", ");
    const dark = process === "Down" || role === "leader";
    words.push(["9px system-ui", text, Math.max(x(from), NAMES) + 4, top + 11, dark ? "#fff" : colours.text, width - 6]);
    if (process === "Frozen" || process === "CutOff") box(from, to, top + 12, 2, colours.warn);
  }
};

const drawOperations = () => {
  if (!at("show-op").checked) return;
  // Where many would fall on one pixel, one is drawn.
  const last = new Map();
  for (const o of run.operations) {
    const to = o.until ?? end;
    if (o.host < 0 || to < view.from || o.from > view.to) continue;
    const px = Math.round(x(o.from));
    const top = y(o.host) + 16 + o.row * CALL_ROW;
    if (!o.proof && last.get(top) === px && x(to) - px < 2) continue;
    last.set(top, px);
    const unclear = o.until === null || o.unknown;
    const width = box(o.from, to, top, 8, o.proof ? colours.bad : unclear ? colours.warn : colours.op, unclear && !o.proof ? 0.5 : 0.9);
    pen.font = "10px system-ui";
    if (!o.crowded) write(o.call, Math.max(x(o.from), NAMES) + 3, top + 8, colours.text, width - 4);
  }
};

const drawLogs = () => {
  if (!at("show-log").checked) return;
  for (let i = place(run.logs, view.from); i < run.logs.length && run.logs[i][0] <= view.to; i++) {
    const [t, host, level] = run.logs[i];
    if (host < 0) continue;
    pen.fillStyle = level === "ERROR" ? colours.bad : level === "WARN" ? colours.warn : colours.faint;
    pen.fillRect(x(t) - 1, y(host) + heights[host] - 9, 2, 6);
  }
};

/** Messages as arrows, where there are few enough to see one. Gives how many there are, and whether they were drawn. */
const drawMessages = () => {
  const first = place(messages, view.from), next = place(messages, view.to);
  const count = next - first;
  if (!at("show-net").checked || count > MOST_ARROWS) return [count, false];
  for (let i = first; i < next; i++) {
    const [t, from, to, word] = messages[i];
    if (from < 0 || from === to) continue;
    const kind = run.words[word], px = x(t), start = y(from) + 22, stop = y(to) + 22, way = Math.sign(stop - start);
    pen.strokeStyle = pen.fillStyle = /reset|lost|refused/.test(kind) ? colours.bad : kind === "data" ? colours.net : colours.leader;
    pen.globalAlpha = count > 400 ? 0.35 : 0.85;
    pen.beginPath();
    pen.moveTo(px, start);
    pen.lineTo(px, stop);
    pen.moveTo(px - 3, stop - 5 * way);
    pen.lineTo(px, stop);
    pen.lineTo(px + 3, stop - 5 * way);
    pen.stroke();
    pen.globalAlpha = 1;
  }
  return [count, true];
};

/** A line and a label for each fault and milestone of a lane. A label gives way to the one before it, but not far. */
const drawFlags = (host, flags) => {
  const FONT = "600 10px system-ui";
  const FARTHEST = 240;
  pen.font = FONT;

  let taken = NAMES;
  for (const { t, text, colour } of flags.sort((a, b) => a.t - b.t)) {
    box(t, t, y(host) + 1, heights[host] - 2, colour);

    const wanted = Math.max(x(t), NAMES) + 4;
    const left = Math.max(wanted, taken);
    if (left - wanted > FARTHEST) continue;

    flagLabels.push([FONT, text, left, y(host) + heights[host] - 3, colour]);
    taken = left + pen.measureText(text).width + 10;
  }
};

/** The labels of the flags come last, each on a plain ground, so that no tick of a log crosses them. */
const drawFlagLabels = () => {
  for (const [font, text, left, top, colour] of flagLabels) {
    pen.font = font;
    pen.fillStyle = colours.back;
    pen.fillRect(left - 2, top - 9, pen.measureText(text).width + 4, 11);
    write(text, left, top, colour);
  }
  flagLabels = [];
};

const drawFaults = () => {
  const visible = run.faults.filter((fault) => (fault.until ?? fault.at) >= view.from && fault.at <= view.to);

  for (const host of run.hosts.keys()) {
    const own = visible.filter((fault) => fault.hosts.includes(host));
    shade(pen, own, x, y(host) + 1, heights[host] - 2);

    const milestones = run.milestones.filter((m) => m.label && m.hosts.includes(host) && m.at >= view.from && m.at <= view.to);
    drawFlags(host, [
      ...own.map((fault) => ({ t: fault.at, text: fault.text, colour: colours.bad })),
      ...milestones.map((m) => ({ t: m.at, text: m.label, colour: colours.milestone })),
    ]);
  }

  for (const fault of visible) {
    if (!fault.hosts.length) box(fault.at, fault.until ?? fault.at, 18, 4, colours.bad, 0.8);
  }
};

const drawHead = () => {
  pen.fillStyle = colours.back;
  pen.fillRect(0, 0, canvas.clientWidth, HEAD - 2);
  pen.font = "10px system-ui";
  for (const [from, to, name] of run.phases) {
    if (to < view.from || from > view.to) continue;
    const width = box(from, to, 2, 12, colours.band);
    box(from, from, 2, 12, colours.faint);
    write(name, Math.max(x(from), NAMES) + 4, 11, colours.faint, width - 4);
  }
  const span = view.to - view.from, raw = span / Math.max((canvas.clientWidth - NAMES) / 110, 1);
  const ten = 10 ** Math.floor(Math.log10(raw)), step = [1, 2, 5, 10].map((n) => n * ten).find((n) => n >= raw);
  for (let t = Math.ceil(view.from / step) * step; t <= view.to; t += step) {
    pen.fillStyle = colours.line;
    pen.fillRect(x(t), 24, 1, 12);
    write(seconds(t, clamp(6 - Math.floor(Math.log10(step) + 0.001), 0, 6)), x(t) + 4, 34, colours.faint);
  }
};

const pin = (t, colour, width) => {
  if (t < view.from || t > view.to) return;
  pen.fillStyle = colour;
  pen.fillRect(x(t) - 0.5, 22, width, canvas.clientHeight);
};

/** The stall and the violations that are in view, in the order of time. */
const marks = () => {
  const all = run.violations.map(({ at: t, name }) => ({ t, text: name, colour: colours.bad }));
  if (run.stall) all.push({ t: run.stall[0], text: run.stall[1], colour: colours.warn });

  return all.filter(({ t }) => t !== null && t >= view.from && t <= view.to).sort((a, b) => a.t - b.t);
};

/** The labels of the marks, side by side, each as near to its time as the others allow. */
const markLabels = () => {
  const GAP = 2;
  pen.font = "600 11px system-ui";

  const labels = [];
  let taken = NAMES;
  for (const mark of marks()) {
    // One label serves the violations of one name that are close together.
    if (x(mark.t) < taken && labels.at(-1)?.text === mark.text) continue;

    const left = Math.max(x(mark.t), taken);
    const width = pen.measureText(mark.text).width + 8;
    labels.push({ ...mark, left, width });
    taken = left + width + GAP;
  }

  // Labels that pass the right edge push the others back. Those that find no room are still in the list of violations.
  let edge = canvas.clientWidth;
  for (const label of [...labels].reverse()) {
    label.left = Math.min(label.left, edge - label.width);
    edge = label.left - GAP;
  }
  return labels.filter((label) => label.left >= NAMES);
};

const drawMarks = () => {
  for (const { t, colour } of marks()) pin(t, colour, 2);

  for (const { text, colour, left, width } of markLabels()) {
    pen.fillStyle = colour;
    pen.fillRect(left, 20, width, 16);
    pen.fillStyle = colours.back;
    pen.fillText(text, left + 4, 32);
  }
};

const draw = () => {
  const scale = devicePixelRatio || 1, height = Math.max(lanes.clientHeight, 60), width = lanes.clientWidth;
  if (canvas.width !== width * scale || canvas.height !== height * scale) {
    canvas.style.height = height + "px";
    canvas.width = width * scale;
    canvas.height = height * scale;
  }
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  pen.fillStyle = colours.back;
  pen.fillRect(0, 0, width, height);
  run.hosts.forEach((name, host) => {
    const top = y(host);
    if (top < -heights[host] || top > height) return;
    pen.fillStyle = colours.line;
    pen.fillRect(0, top + heights[host] - 1, width, 1);
    drawLane(host);
    pen.font = "12px system-ui";
    const node = nodeAt(host, view.cursor);
    write(name, 8, top + (node ? 15 : 20), colours.text, NAMES - 12);
    pen.font = "10px system-ui";
    if (node) write(`on ${node}`, 8, top + 29, colours.faint, NAMES - 12);
  });
  drawFaults();
  const [count, drawn] = drawMessages();
  for (const [font, ...word] of words) {
    pen.font = font;
    write(...word);
  }
  words = [];
  drawOperations();
  drawLogs();
  drawFlagLabels();
  drawHead();
  drawPlot();
  pin(view.cursor, colours.text, 1);
  drawMarks();
  const left = run.left_out ? `; ${run.left_out} network and disk events far from the failure are omitted` : "";
  const told = drawn ? `${count} messages` : at("show-net").checked ? `${count} messages: zoom in to see them` : "messages are hidden";
  const broken = run.violations.filter(({ at: t }) => t !== null && t >= view.from && t <= view.to).map(({ name }) => name);
  const shown = broken.length ? `, ${[...new Set(broken)].join(", ")}` : "";
  at("window").textContent = `${seconds(view.from)} to ${seconds(view.to)}, ${told}${shown}${left}`;
  tell();
};

/** The texts beside the picture: what happened around the cursor, and what people saw then. */
const tell = () => {
  // Messages are most of a run: they are told where the picture is down to a few of them.
  const close = view.to - view.from < 100e3;
  const shown = ([, , kind]) => ["step", "fault", "milestone"].includes(kind) || at("show-" + kind).checked && (close || kind !== "net");
  const near = place(events, view.cursor), rows = [];
  let before = near - 1, after = near;
  for (let n = 0; n < MOST_ROWS * 40 && rows.length < MOST_ROWS && (before >= 0 || after < events.length); n++) {
    const back = before >= 0 && (after >= events.length || view.cursor - events[before][0] <= events[after][0] - view.cursor);
    const event = events[back ? before-- : after++];
    if (shown(event)) back ? rows.unshift(event) : rows.push(event);
  }
  at("events-title").textContent = `around ${seconds(view.cursor)}`;
  const body = at("events").tBodies[0], next = rows.find(([t]) => t >= view.cursor);
  body.replaceChildren(...rows.map((event) => {
    const row = document.createElement("tr");
    row.className = [event[2], event[4], event === next ? "near" : ""].filter(Boolean).join(" ");
    for (const text of [seconds(event[0], 6), run.hosts[event[1]] ?? "", event[3]]) row.insertCell().textContent = text;
    row.onclick = () => { view.cursor = event[0]; draw(); };
    return row;
  }));
  const [middle, list] = [body.querySelector(".near"), at("list")];
  if (middle) list.scrollTop = middle.offsetTop - list.clientHeight / 2;
  const screen = run.screens[place(run.screens, view.cursor + 1, (s) => s.at) - 1];
  at("screen-title").textContent = screen ? `${seconds(screen.at)}  ${screen.host}$ ${screen.command}` : "";
  at("screen").textContent = screen ? screen.text : "";
  const objects = run.objects[place(run.objects, view.cursor + 1) - 1];
  at("objects-title").textContent = objects ? `kubectl get, as of ${seconds(view.cursor)}` : "";
  at("objects").textContent = objects ? objects[1] : "";
};

const search = (text) => {
  view.match = -1;
  const wanted = text.trim().toLowerCase();
  foundHosts = new Set(wanted ? run.hosts.flatMap((name, host) => name.toLowerCase().includes(wanted) ? [host] : []) : []);
  matches = wanted ? events.filter((event) => event[3].toLowerCase().includes(wanted)) : [];
  at("found").textContent = wanted ? `hosts: ${foundHosts.size}, events: ${matches.length}` : "";
  const [first] = foundHosts;
  if (first !== undefined) lanes.scrollTop = clamp(lanes.scrollTop, tops[first] + heights[first] - lanes.clientHeight, tops[first] - HEAD);
  draw();
};
const step = (way) => {
  if (!matches.length) return;
  view.match = view.match < 0 ? place(matches, view.cursor) : view.match + way;
  view.match = (view.match + matches.length) % matches.length;
  around(matches[view.match][0]);
};
const next = (times) => {
  const later = times.filter((t) => t !== null).sort((a, b) => a - b);
  if (later.length) around(later.find((t) => t > view.cursor + 1) ?? later[0]);
};

const keys = {
  "+": () => zoom(0.5), "=": () => zoom(0.5), "-": () => zoom(2), "0": () => look(0, end),
  ArrowLeft: () => look(view.from - (view.to - view.from) / 5, view.to - (view.to - view.from) / 5),
  ArrowRight: () => look(view.from + (view.to - view.from) / 5, view.to + (view.to - view.from) / 5),
  v: () => next(run.violations.map((v) => v.at)), f: () => next([...run.faults, ...run.milestones].map((own) => own.at)),
  n: () => step(1), p: () => step(-1), "/": () => at("find").focus(),
};
addEventListener("keydown", (key) => {
  if (key.ctrlKey || key.metaKey || key.altKey) return;
  if (key.target === at("find")) {
    if (key.key === "Enter") step(key.shiftKey ? -1 : 1);
    if (key.key === "Escape") { at("find").value = ""; search(""); at("find").blur(); }
    return;
  }
  if (keys[key.key]) { key.preventDefault(); keys[key.key](); }
});
at("find").oninput = () => search(at("find").value);
document.querySelectorAll("nav [type=checkbox]").forEach((box) => { box.onchange = draw; });
lanes.addEventListener("scroll", draw);
canvas.addEventListener("wheel", (wheel) => {
  if (!wheel.ctrlKey && !wheel.shiftKey && Math.abs(wheel.deltaY) >= Math.abs(wheel.deltaX) && lanes.scrollHeight > lanes.clientHeight + 1) return;
  wheel.preventDefault();
  if (Math.abs(wheel.deltaX) > Math.abs(wheel.deltaY)) look(view.from + wheel.deltaX * (view.to - view.from) / 1000, view.to + wheel.deltaX * (view.to - view.from) / 1000);
  else zoom(1.0015 ** wheel.deltaY, timeAt(wheel.offsetX));
}, { passive: false });
let held = null;
canvas.onpointerdown = (pointer) => { canvas.setPointerCapture(pointer.pointerId); held = { x: pointer.offsetX, from: view.from, to: view.to, moved: false }; };
canvas.onpointermove = (pointer) => {
  if (!held) return;
  const by = pointer.offsetX - held.x;
  held.moved ||= Math.abs(by) > 3;
  const shift = by / (canvas.clientWidth - NAMES) * (held.to - held.from);
  if (held.moved) look(held.from - shift, held.to - shift);
};
canvas.onpointerup = (pointer) => {
  if (held && !held.moved) { view.cursor = clamp(timeAt(pointer.offsetX), 0, end); draw(); }
  held = null;
};
canvas.ondblclick = (click) => zoom(0.25, timeAt(click.offsetX));
at("plot").hidden = !run.plot;
at("plot").onclick = (click) => around(plotTime(click.offsetX));
addEventListener("resize", draw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => { readColours(); draw(); });

document.title = `${run.scenario}, seed ${run.seed}: ${run.verdict}`;
at("title").textContent = `${run.scenario}, seed ${run.seed}`;
at("verdict").textContent = `${run.verdict}${run.as_declared && run.violations.length ? ", as the scenario declares" : ""}. Trace ${run.trace}`;
at("verdict").className = run.as_declared ? "good" : "bad";
/** One line of a failure. A click leads to its first time, or else to `otherwise`. Each time in it is a link of its own. */
function sentence(tag, text, otherwise) {
  const line = document.createElement(tag);
  const leadTo = (t) => (click) => {
    click.preventDefault();
    click.stopPropagation();
    around(t);
    lanes.scrollIntoView({ block: "nearest" });
  };

  // The pieces with odd numbers are the times, in seconds.
  const pieces = text.split(/(?<=\b(?:at|since) |^ +)(\d+\.\d{3,})\b(?!\.\d)/);
  line.append(...pieces.map((piece, number) => {
    if (number % 2 === 0) return piece;
    return Object.assign(document.createElement("a"), { href: "#", textContent: piece, onclick: leadTo(piece * 1e6) });
  }));

  const moment = pieces.length > 1 ? pieces[1] * 1e6 : otherwise;
  if (moment !== null) Object.assign(line, { className: "leads", onclick: leadTo(moment) });
  return line;
}

// A loss has its mark on the timeline, and its text in the list of what was lost.
at("violations").replaceChildren(...run.violations.filter(({ name }) => name !== "DataLoss").map((violation) => {
  const item = document.createElement("li");
  item.append(...violation.text.split("\n").map((text) => sentence("div", text, violation.at)));
  return item;
}));
at("account").replaceChildren(...run.account.map((text) => sentence("li", text, run.moment)));
at("lost").hidden = !run.lost.length;
at("losses").replaceChildren(...run.lost.map((loss) => {
  const item = document.createElement("li");
  item.textContent = loss;
  return item;
}));
at("notes").replaceChildren(...run.notes.map((note) => {
  const item = document.createElement("li");
  item.textContent = note;
  return item;
}));
at("milestones").replaceChildren(...run.milestones.map((milestone) => {
  const item = document.createElement("li");
  item.appendChild(document.createElement("time")).textContent = seconds(milestone.at, 1);
  item.appendChild(document.createElement("span")).textContent = milestone.text;
  item.onclick = () => around(milestone.at);
  return item;
}));
if (run.stall) at("stall").textContent = `The timeline opens at the ${run.stall[1]} before that, at ${seconds(run.stall[0])}.`;
const command = document.createElement("code");
command.textContent = run.again;
at("again").replaceChildren("Reproduce: ", command);
at("height").style.height = bottom + "px";
lanes.style.height = `min(56vh, ${bottom + 2}px)`;
readColours();
// A link can name a part: #from=41.2&to=43.9&find=master-0 in seconds.
const asked = new URLSearchParams(location.hash.slice(1));
const [from, to] = ["from", "to"].map((name) => Number.parseFloat(asked.get(name)) * 1e6);
if (from < to) { view.cursor = clamp(run.moment ?? 0, from, to); look(from, to); }
else if (run.moment !== null) look(run.opens[0], run.opens[1]);
else look(0, end);
if (asked.has("find")) { at("find").value = asked.get("find"); search(asked.get("find")); }
