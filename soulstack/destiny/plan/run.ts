// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A run over any number of hosts, without clock, network or files: whoever drives it asks for the
 * next move and brings the answers.
 *
 * The same order and the same answers give the same requests, in whatever order the hosts answer.
 * So another process takes a run over by starting it again and bringing the stored answers. All
 * that leaves here is masked, but for the requests and the state.
 *
 * @module
 */

import type { ValueMap } from "../../../lang/template/values.ts";
import type { TaskEvent } from "../../../proto/gen/soul/keeper_pb.ts";
import { type Finding, Findings, findingsOf, type Place, SourceError } from "../finding.ts";
import type { Secrets } from "../secrets.ts";
import { type HostRequest, type Job, Lane } from "./lane.ts";
import type { Entry, Group } from "./outline.ts";
import { makePlan, type Order, type Plan } from "./plan.ts";
import { finalState, rehearse } from "./rehearse.ts";
import { hasFailed, KEEPER, type Result, type Status } from "./results.ts";
import { View } from "./view.ts";

/** What a run needs next. */
export type Move =
  | { readonly kind: "request"; readonly request: HostRequest }
  | { readonly kind: "wait"; readonly sids: ReadonlySet<string> }
  | { readonly kind: "commit"; readonly state: ValueMap | undefined }
  /** `faults` are those of the state; the faults of tasks stand in their reports. */
  | { readonly kind: "lock"; readonly faults: readonly Finding[] };

/** The end of a task on a host, as anybody may be shown it. */
export interface TaskReport {
  readonly sid: string;
  readonly name: string;
  /** Its `id` or `register`. */
  readonly address: string | undefined;
  readonly place: Place;
  readonly status: Status;
  readonly attempts: number;
  readonly notes: readonly string[];
  readonly diff: string;
  readonly faults: readonly Finding[];
}

/** One run. */
export class Run {
  readonly plan: Plan;
  readonly #view: View;
  readonly #lanes: ReadonlyMap<string, Lane>;
  readonly #steps: Iterator<readonly [readonly Entry[], readonly string[]], undefined>;
  readonly #busy = new Set<string>();
  #ready: Lane[] = [];
  #hasFailed = false;

  /** @throws SourceError with all that speaks against it before anything is sent. */
  constructor(order: Order, onReport: (report: TaskReport) => void) {
    try {
      this.plan = makePlan(order);
      rehearse(this.plan);
    } catch (error) {
      throw new SourceError(masked(findingsOf(error), order.secrets));
    }
    this.#view = new View(this.plan);
    this.#steps = this.#walk();
    this.#lanes = new Map(
      [KEEPER, ...this.plan.sids].map((sid) => [
        sid,
        new Lane(sid, this.#view, (job, result) => {
          this.#hasFailed ||= hasFailed(result);
          onReport(reportOf(sid, job, result, order.secrets));
        }),
      ]),
    );
  }

  /** Renders one request at most, so a driver can cut its work into slices. */
  next(): Move {
    while (true) {
      for (let lane = this.#ready.pop(); lane !== undefined; lane = this.#ready.pop()) {
        const request = lane.request();
        if (request === undefined) continue;
        this.#busy.add(lane.sid);
        return { kind: "request", request };
      }
      if (this.#busy.size > 0) return { kind: "wait", sids: this.#busy };
      const [entries, sids] = this.#steps.next().value ?? [];
      if (entries === undefined || sids === undefined) return this.#end();
      this.#ready = sids.flatMap((sid) => this.#lanes.get(sid) ?? []).reverse();
      for (const lane of this.#ready) lane.begin(entries, this.#hasFailed);
    }
  }

  /** Takes the event of a task. */
  record(sid: string, event: TaskEvent): void {
    this.#lanes.get(sid)?.record(event);
  }

  /** Takes the end of a request, or with `loss` the reason why the host is asked nothing more. */
  finish(sid: string, passage: number, loss?: string): void {
    const lane = this.#lanes.get(sid);
    if (!lane?.awaits(passage)) return;
    lane.finish(loss);
    this.#busy.delete(sid);
    this.#ready.push(lane);
  }

  *#walk(): Generator<readonly [readonly Entry[], readonly string[]], undefined> {
    for (const group of this.plan.groups) {
      for (const wave of this.#wavesOf(group)) {
        for (const step of group.steps) yield [step, step[0]?.isOnKeeper ? [KEEPER] : wave];
      }
    }
  }

  #wavesOf({ pacer }: Group): (readonly string[])[] {
    const { sids } = this.plan;
    const serial = pacer?.task.serial;
    if (pacer === undefined || serial === undefined) return [sids];
    // A host whose condition cannot be evaluated meets that fault in its wave.
    const { chosen = [], others = [] } = Object.groupBy(
      sids,
      (sid) =>
        new Findings().attempt(() => this.#view.isFor(pacer, sid)) === false ? "others" : "chosen",
    );
    const size = serial.endsWith("%")
      ? Math.ceil(chosen.length * parseInt(serial) / 100)
      : Number(serial);
    const waves = [others];
    for (let at = 0; at < chosen.length; at += size) waves.push(chosen.slice(at, at + size));
    return waves;
  }

  #end(): Move {
    try {
      return this.#hasFailed
        ? { kind: "lock", faults: [] }
        : { kind: "commit", state: finalState(this.#view) };
    } catch (error) {
      return { kind: "lock", faults: masked(findingsOf(error), this.plan.secrets) };
    }
  }
}

function masked(findings: readonly Finding[], secrets: Secrets): Finding[] {
  return findings.map((finding) => ({ ...finding, message: secrets.mask(finding.message) }));
}

function reportOf(
  sid: string,
  { entry: { task }, turn, attempts, sent }: Job,
  result: Result,
  secrets: Secrets,
): TaskReport {
  const { status, notes = [], diff = "", faults = [] } = result;
  const { action, node, name } = task;
  const head = {
    sid,
    name,
    address: task.register ?? node.get("id")?.text,
    place: node.place,
    status,
    attempts,
  };
  if (action.kind === "module" && action.isUnlogged) {
    return {
      ...head,
      notes: [],
      diff: "",
      faults: faults.map((fault) => ({ ...fault, message: 'Hidden by "no_log"' })),
    };
  }
  const hidesDiff = status === "changed" && sent?.task.noDiff &&
    /^core\.(file|line)\./.test(sent.task.module);
  return {
    ...head,
    name: turn?.label === undefined ? name : `${name} [${secrets.mask(turn.label)}]`,
    notes: [
      ...notes.map((note) => secrets.mask(note)),
      ...hidesDiff ? ["the difference holds a secret and is not shown"] : [],
    ],
    diff: secrets.mask(diff),
    faults: masked(faults, secrets),
  };
}
