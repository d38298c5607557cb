// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `soulctl apply`: runs a scenario or a destiny (a reusable task list) on the local
 * host, or on other hosts over SSH.
 *
 * @module
 */

import { type Finding, findingsOf } from "../../soulstack/destiny/finding.ts";
import type { Plan, RunSpec } from "../../soulstack/destiny/plan/plan.ts";
import { Run, type RunAction, validateRunSpec } from "../../soulstack/destiny/plan/run.ts";
import { parseTags } from "../../soulstack/destiny/plan/tags.ts";
import type { Files } from "../../soulstack/destiny/source/sources.ts";
import { fromJson, mapOf } from "../../soulstack/destiny/value.ts";
import { usageError } from "../usage.ts";
import { Agent } from "./agent.ts";
import { readSurroundings, traitWarnerOf } from "./ansible_surroundings.ts";
import { drive, EXIT, watchInterrupts } from "./drive.ts";
import { batchesOf } from "./host_options.ts";
import { HostRecords, privateFolderOf } from "./host_records.ts";
import { readSecrets } from "./input_values.ts";
import { type JournalFile, openJournal } from "./journal_file.ts";
import { originOf } from "./journal_origin.ts";
import { type ApplyOptions, checkLocal, memberOf, readRunSpec } from "./local_order.ts";
import { Progress } from "./progress.ts";
import { type Connected, connectHosts } from "./remote_hosts.ts";
import { saveState } from "./save_state.ts";
import { lockState, type StoredState } from "./state_file.ts";
import { listHosts } from "./targets.ts";

/** Advice that applies only to this command, appended to the findings with these codes. */
const HINTS: Readonly<Record<string, string>> = {
  destiny_missing: ": put the destiny in or next to the service folder, or pass it with --destiny",
  secret_missing: "; secrets come from --secrets FILE",
};

function withHint(finding: Finding): Finding {
  return { ...finding, message: finding.message + (HINTS[finding.code] ?? "") };
}

/**
 * Applies the service or destiny in a folder, and returns the exit code. `child` is the agent of
 * the local host; without it, the options name the hosts.
 */
export async function apply(
  child: Deno.ChildProcess | undefined,
  path: string,
  scenario: string | undefined,
  options: ApplyOptions,
): Promise<number> {
  await using cleanup = new AsyncDisposableStack();
  const local = child && Agent.openLocal(child);
  const opened = local?.catch(() => undefined);
  cleanup.defer(async () => await (await opened)?.[Symbol.asyncDispose]());
  const isDry = options.dryRun ?? options.check ?? false;
  const progress = new Progress({
    isDry,
    isJson: options.output === "json",
    showsDiff: options.diff,
  });
  checkOptions(options);
  const { targets, ...ofAnsible } = readSurroundings(path, options);
  if (options.listHosts) return listHosts(targets, progress);
  using _lock = options.state === undefined || isDry ? undefined : lockState(options.state);
  let [run, hosts, signal, journal]: [Run?, Connected?, AbortSignal?, JournalFile?] = [];
  let sources: Files;
  let before: StoredState | undefined;
  try {
    const { files, stored, ...spec } = readRunSpec(path, scenario, options, progress);
    [sources, before] = [files, stored];
    const { what } = spec;
    const order = {
      ...spec,
      ...ofAnsible,
      secrets: readSecrets(options.secrets),
      tags: parseTags(options.tags, options.skipTags),
      nowMs: Date.now(),
      isDry,
    };
    // Invalid input is reported before any host is contacted.
    if (!local) validateRunSpec({ ...order, hosts: [] }, true);
    signal = watchInterrupts();
    hosts = local && describeLocal(await local, options);
    const machines = hosts?.members.map(({ sid }) => ({ name: sid })) ?? targets;
    const { file, entries } = await openJournal({
      ...{ what, isDry, signal, cleanup, stateFile: options.state },
      privateFolder: privateFolderOf(what),
      origin: originOf(machines, options.inventory),
      note: (message) => progress.note(message),
    });
    journal = file;
    const records = "service" in what ? new HostRecords(what, targets, options.state) : undefined;
    const session = { progress, signal, cleanup, records, warnOfTraits: traitWarnerOf(files) };
    hosts ??= await connectHosts(targets, options, session);
    if (hosts.refusal !== undefined) return hosts.refusal;
    const ofJournal = { journal: entries, closes: options.closeEntries };
    const whole = { ...order, ...spreadOf(what, hosts, options), ...ofJournal };
    run = new Run(whole, (report) => progress.task(report));
    checkLocal(run.plan);
  } catch (error) {
    progress.findings(findingsOf(error).map(withHint));
    return EXIT.refused;
  }
  progress.note(titleOf(run.plan));
  const end = await withJournalNote(
    journal,
    options,
    progress,
    drive(run, { reach: hosts.reach, sources }, journal, progress, signal),
  );
  if (end.kind === "commit") saveState(run.plan, end, { before, targets }, options, progress);
  return conclude(end, options, progress);
}

/** Says where a run has left open work, also when a second Ctrl-C ends the process. */
async function withJournalNote(
  journal: JournalFile,
  { state }: ApplyOptions,
  progress: Progress,
  end: Promise<RunAction>,
): Promise<RunAction> {
  const note = () => {
    const lines = progress.options.isDry ? [] : journal.describe();
    for (const line of lines) progress.note(line);
    if (lines.length === 0 || state !== undefined) return;
    progress.note("Other users and machines do not see this work: repeat the run here");
  };
  addEventListener("unload", note);
  try {
    return await end;
  } finally {
    removeEventListener("unload", note);
    note();
  }
}

function titleOf({ what, sids, isDry }: Plan): string {
  const title = "scenario" in what ? `${what.service.name}/${what.scenario.name}` : what.name;
  const where = sids.length === 1 ? sids.join() : `${sids.length} hosts`;
  return `${isDry ? "Dry run of" : "Applying"} ${title} on ${where}`;
}

function checkOptions(options: ApplyOptions): void {
  // An unset shell variable must not select every task.
  if (options.tags && !parseTags(options.tags)) {
    throw usageError("--tags must name at least one tag");
  }
  const { secrets, essence, sudoPasswordFile, inputFile = [], inventory = [] } = options;
  const files = [
    secrets,
    essence,
    sudoPasswordFile,
    ...inputFile,
    ...inventory,
    ...options.vaultPasswordFile ?? [],
  ];
  if (files.filter((file) => file === "-").length > 1) {
    throw usageError('Standard input can be read once: give "-" to one option only');
  }
}

function describeLocal(agent: Agent, options: ApplyOptions): Connected {
  const member = memberOf(mapOf(fromJson(agent.facts)), options);
  return {
    members: [member],
    agents: new Map([[member.sid, agent]]),
    reach: () => Promise.resolve(agent),
  };
}

/** Returns the part of the specification that says where the run goes, and in which batches. */
function spreadOf(
  what: RunSpec["what"],
  { members, agents }: Connected,
  options: ApplyOptions,
): Pick<RunSpec, "hosts" | "omitted" | "batches" | "areHostsApart"> {
  const batches = batchesOf(options, agents.size);
  return {
    hosts: members,
    omitted: members.map(({ sid }) => sid).filter((sid) => !agents.has(sid)),
    batches,
    // The hosts of a scenario depend on each other, so by default one failure stops them all.
    areHostsApart: !("scenario" in what) || (batches?.maxFailures ?? 0) > 0,
  };
}

/** Prints the summary, and returns the exit code. */
function conclude(end: RunAction, { check }: ApplyOptions, progress: Progress): number {
  if (end.kind === "lock") progress.findings(end.faults);
  const { skipped, ...others } = progress.counts;
  if (!progress.options.isDry && skipped > 0 && Object.values(others).every((n) => n === 0)) {
    progress.note(
      "Every task was skipped: if that is not intended, check the input, --coven and --role",
    );
  }
  const isSuccess = end.kind === "commit" && progress.countHosts("failed") === 0;
  progress.summary(isSuccess);
  if (end.kind === "lock" && end.journal === "refused") return EXIT.refused;
  if (!isSuccess) return EXIT.failed;
  if (check && progress.counts.changed > 0) return EXIT.differs;
  return check && progress.counts.unknown > 0 ? EXIT.unknown : EXIT.done;
}
