// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints the progress of a run, task by task, as text or as one JSON object per line. @module */

import { styleText } from "node:util";
import { type Finding, formatFault, formatFinding } from "../../soulstack/destiny/finding.ts";
import type { Status } from "../../soulstack/destiny/plan/results.ts";
import type { ProgressReport, TaskReport } from "../../soulstack/destiny/plan/run.ts";
import { isColorTerminal, terminalCode, writeOutput } from "../output_write.ts";

type Colour = "green" | "yellow" | "red" | "gray" | "cyan";

const COLOURS: Readonly<Record<Status | "stopped" | "not_started", Colour>> = {
  stopped: "gray",
  not_started: "gray",
  ok: "green",
  changed: "yellow",
  failed: "red",
  timed_out: "red",
  skipped: "gray",
  unknown: "cyan",
};
const WIDTH = "would change".length + 2;
const CLEAR_LINE = terminalCode("\r\x1b[K");

/**
 * Escapes control characters, so that file content and program output cannot control the terminal.
 */
function plain(text: string): string {
  return text.replace(
    /[^\P{Cc}\t]/gu,
    (letter) => `\\x${letter.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}

function paint(colour: Colour | undefined, text: string): string {
  if (colour === undefined || !isColorTerminal()) return text;
  const [start = "", end = ""] = styleText(colour, "|", { validateStream: false }).split("|");
  return terminalCode(start) + text + terminalCode(end);
}

function zeroCounts() {
  return { changed: 0, ok: 0, failed: 0, skipped: 0, unknown: 0 };
}

function noteLines(notes: readonly string[]): string[] {
  return notes.flatMap((note) => note.trimEnd().split(/\r?\n/)).map(plain);
}

function diffLines(diff: string): string[] {
  return diff.split("\n").filter(Boolean).map((line) =>
    paint(line[0] === "+" ? "green" : line[0] === "-" ? "red" : undefined, plain(line))
  );
}

/** The outcome for a host. A failure elsewhere can end the run before the host's tasks, or among them. */
type HostStatus =
  | "ok"
  | "changed"
  | "unknown"
  | "failed"
  | "unreachable"
  | "stopped"
  | "not_started";

interface HostRecap {
  status: HostStatus;
  error?: string;
  readonly counts: ReturnType<typeof zeroCounts>;
}

function statusOf(
  { failed, changed, unknown, ok }: HostRecap["counts"],
  isStopped: boolean,
): HostStatus {
  if (failed > 0) return "failed";
  if (changed > 0) return "changed";
  if (isStopped) return ok + unknown > 0 ? "stopped" : "not_started";
  return unknown > 0 ? "unknown" : "ok";
}

/** The result of an ad-hoc command or module on one host. */
export interface AdHocResult extends Pick<TaskReport, "sid" | "status" | "notes" | "diff"> {
  readonly exit_code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** The output of one run. */
export class Progress {
  readonly counts = zeroCounts();
  /** Empty in a local run, whose lines name no host. */
  readonly #hosts = new Map<string, HostRecap>();
  /** The notes of each host's running task that are already printed. */
  readonly #printedNotes = new Map<string, Set<string>>();
  readonly #stopped = new Set<string>();
  #hostWidth = 0;

  constructor(
    readonly options: {
      readonly isJson: boolean;
      readonly isDry: boolean;
      readonly showsDiff: boolean;
    },
  ) {}

  /** Makes each line name its host, and adds a recap of these hosts to the summary. */
  expectHosts(sids: readonly string[]): void {
    for (const sid of sids) {
      this.#hosts.set(sid, { status: "not_started", counts: zeroCounts() });
      this.#hostWidth = Math.max(this.#hostWidth, sid.length);
    }
  }

  countHosts(status: HostStatus): number {
    return this.#hosts.values().reduce((sum, host) => sum + Number(host.status === status), 0);
  }

  listHost(sid: string, covens: readonly string[]): void {
    this.#write({ type: "host", sid, covens }, [sid]);
  }

  /** Reports a host on which no agent could be started. */
  absence(sid: string, absence: { status: "unreachable" | "failed"; error: string }): void {
    Object.assign(this.#hosts.get(sid) ?? {}, absence);
    this.#write({ type: "connection", sid, ...absence }, [
      paint("red", absence.status.padEnd(WIDTH)) + this.#hostOf(sid) + plain(absence.error),
    ]);
  }

  note(message: string): void {
    this.#write({ type: "note", message }, [plain(message)]);
  }

  findings(findings: readonly Finding[]): void {
    for (const finding of findings) {
      if (this.options.isJson) this.#write({ type: "finding", ...finding }, []);
      else console.error(formatFinding(finding));
    }
  }

  /** On a terminal, shows the running task until the next line replaces it. */
  working(verb: string, name: string | undefined): void {
    if (name === undefined || !isColorTerminal() || this.options.isJson) return;
    writeOutput(
      CLEAR_LINE + paint("gray", verb.padEnd(WIDTH) + plain(name).slice(0, 60)),
      () => {},
    );
  }

  running(report: ProgressReport): void {
    const { sid, name, note } = report;
    this.#printedNotes.set(sid, (this.#printedNotes.get(sid) ?? new Set<string>()).add(note));
    this.#write({ type: "progress", ...report }, [
      paint("gray", "running".padEnd(WIDTH)) + this.#hostOf(sid) + plain(`${name}: ${note}`),
    ]);
  }

  task(report: TaskReport): void {
    const { sid, name, notes, faults, attempts } = report;
    const diff = this.options.showsDiff ? report.diff : "";
    const details = [
      ...noteLines(faults.map(formatFault)),
      ...noteLines(notes.filter((note) => !this.#printedNotes.get(sid)?.has(note))),
      ...diffLines(diff),
    ];
    this.#printedNotes.delete(sid);
    this.#write({ type: "task", ...report, diff }, [
      this.#count(report) + this.#hostOf(sid) + plain(name) +
      (attempts > 1 ? ` (${attempts} attempts)` : ""),
      ...details.map((line) => " ".repeat(WIDTH + 2) + line),
    ]);
  }

  /** Each line of a command's output starts with its host, so that it can be filtered and sorted. */
  result(result: AdHocResult): void {
    const { sid, exit_code, stdout, stderr, notes, diff } = result;
    const linesOf = (text: string, mark: string) =>
      text === "" ? [] : text.replace(/\r?\n$/, "").split(/\r?\n/)
        .map((line) => `${sid.padEnd(this.#hostWidth)} ${mark} ${plain(line)}`);
    this.#write({ type: "result", ...result }, [
      this.#count(result) + sid + (exit_code ? ` (exit code ${exit_code})` : ""),
      ...linesOf(stdout, "|"),
      ...linesOf(stderr, "!"),
      ...[...noteLines(notes), ...diffLines(diff)].map((line) => " ".repeat(WIDTH + 2) + line),
    ]);
  }

  summary(success: boolean, { hasRecap = true } = {}): void {
    const hosts = [...this.#hosts];
    if (hasRecap && hosts.length > 0 && !this.options.isJson) this.#write({}, [""]);
    for (const [sid, { counts, ...host }] of hasRecap || this.options.isJson ? hosts : []) {
      const colour = host.status === "unreachable" ? "red" : COLOURS[host.status];
      const hasRun = Object.values(counts).some(Boolean);
      this.#write({ type: "host", sid, ...host, ...counts }, [
        paint(colour, this.#wordFor(host.status).padEnd(WIDTH)) +
        (hasRun ? this.#hostOf(sid) + this.#describe(counts) : sid),
      ]);
    }
    const outcomes =
      (["changed", "ok", "unknown", "failed", "unreachable", "stopped", "not_started"] as const)
        .flatMap((status) => {
          const count = this.countHosts(status);
          return count > 0 ? `${count} ${this.#wordFor(status)}` : [];
        });
    this.#write({ type: "summary", success, dry_run: this.options.isDry, ...this.counts }, [
      "",
      hosts.length > 0 ? `Hosts: ${outcomes.join(", ")}` : this.#describe(this.counts),
    ]);
  }

  /** Counts a result, and returns the start of its line. */
  #count({ sid, status, isStopped }: Pick<TaskReport, "sid" | "status" | "isStopped">): string {
    const kind = status === "timed_out" ? "failed" : status;
    const host = this.#hosts.get(sid);
    this.counts[kind]++;
    if (host !== undefined) {
      host.counts[kind]++;
      if (isStopped) this.#stopped.add(sid);
      host.status = statusOf(host.counts, this.#stopped.has(sid));
    }
    return paint(COLOURS[status], this.#wordFor(status).padEnd(WIDTH));
  }

  #hostOf(sid: string): string {
    return this.#hosts.has(sid) ? sid.padEnd(this.#hostWidth + 2) : "";
  }

  #describe(counts: Readonly<Record<string, number>>): string {
    return Object.entries(counts).filter(([status, count]) => status !== "unknown" || count > 0)
      .map(([status, count]) => `${count} ${this.#wordFor(status)}`).join(", ");
  }

  #wordFor(status: string): string {
    if (status === "unknown") return "cannot tell";
    return status === "changed" && this.options.isDry ? "would change" : status.replace("_", " ");
  }

  /** Ignores a closed output pipe, so that the run does not stop halfway. */
  #write(json: object, lines: readonly string[]): void {
    writeOutput(
      `${
        this.options.isJson
          ? JSON.stringify(json)
          : (isColorTerminal() ? CLEAR_LINE : "") + lines.join("\n")
      }\n`,
      () => {},
    );
  }
}
