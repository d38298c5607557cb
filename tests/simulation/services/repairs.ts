// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded property test of the runs that follow a failed update and differ from it: in their
 * scenario, the daemon that their input names, their hosts or their tags.
 *
 * - Safety: a green run leaves none of its selected work undone, and a daemon is never down on more
 *   members than `serial` and the batch size allow.
 * - Repair: after any failure, the corrected run or the rollback is accepted, and repairs the hosts.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import type { RunSpec } from "../../../soulstack/destiny/plan/plan.ts";
import { member, orderOf } from "../../../soulstack/destiny/testing.ts";
import { Chance } from "../chance.ts";
import { Execution, type Fault } from "./execution.ts";
import { BAD_VERSION, Hosts } from "./hosts.ts";
import type { Operators } from "./operators.ts";
import { filesOf, LOAD_TAG, type Part, randomPart } from "./service.ts";

/** The position of the daemon that the input names. */
type Choice = 0 | 1;

interface Request extends Pick<RunSpec, "omitted" | "tags"> {
  readonly choice: Choice;
  readonly scenario?: "go" | "rollback";
  readonly faults?: readonly Fault[];
}

function variedPart(chance: Chance, name: string, hasBatches: boolean): Part {
  const daemons = [`${name}_0`, `${name}_1`];
  let part: Part = { ...randomPart(chance, name), daemons, hasCheck: chance.happens(0.5) };
  if (chance.happens(0.25)) {
    const repeat = part.repeat === "destiny" ? "destiny" : "copies";
    // Outside a rolling update and a handler, the journal does not track a task.
    const serial = part.serial ?? (hasBatches ? undefined : 1);
    part = { ...part, load: "version test", repeat, serial, isAllSerial: true };
  }
  return chance.happens(0.35) ? { ...part, repeat: "input" } : part;
}

export class RepairHistory {
  readonly trace: string[] = [];
  readonly problems: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #chance: Chance;
  readonly #operators: Operators;
  readonly #hosts: Hosts;
  readonly #parts: readonly Part[];
  readonly #spec: RunSpec;
  readonly #choices: readonly [Choice, ...Choice[]];
  /** The operations of a whole update, from which faults are chosen. */
  readonly #operations = new Map<Choice, readonly string[]>();
  #release = 0;
  /** The daemon and host that get a bad version. */
  #bad: string | undefined;

  constructor(seed: number, operators: Operators) {
    const chance = this.#chance = new Chance(seed);
    const members = ["a", "b", "m", "n"].slice(0, 2 + chance.below(3));
    const size = chance.pick([undefined, undefined, undefined, 1, 1, 2]);
    [this.#operators, this.#hosts] = [operators, new Hosts(members)];
    this.#parts = ["p0", "p1"].slice(chance.below(2))
      .map((name) => variedPart(chance, name, size !== undefined));
    this.#choices = this.#parts.some(({ repeat }) => repeat === "input") ? [0, 1] : [0];
    this.#spec = orderOf(filesOf(this.#parts), {
      hosts: [...members.map((sid) => member(sid, "member")), member("lb")],
      batches: size === undefined ? undefined : { size, maxFailures: 0 },
    });
    this.trace.push(`second service, batch size ${size}: ${JSON.stringify(this.#parts)}`);
  }

  async live(steps: number): Promise<void> {
    for (const choice of this.#choices) await this.#mustSucceed("installation", { choice });
    for (let step = 0; step < steps && this.problems.length === 0; step++) {
      const choice = this.#chance.pick(this.#choices);
      await this.#failUpdate(choice);
      for (let count = this.#chance.below(3); count > 0; count--) await this.#digress(choice);
      await this.#repair(choice);
    }
    if (this.problems.length > 0) return;
    this.#release++;
    for (const choice of this.#choices) await this.#mustSucceed("last update", { choice });
    for (const line of this.#operators.openWork) this.problems.push(`repair: ${line}`);
  }

  #oneOf<T>(items: readonly T[]): T[] {
    return items.slice(this.#chance.below(items.length)).slice(0, 1);
  }

  async #failUpdate(choice: Choice): Promise<void> {
    const chance = this.#chance;
    const checked = this.#parts.find(({ hasCheck }) => hasCheck);
    this.#release++;
    if (checked && chance.happens(0.4)) {
      this.#bad = `${checked.daemons[choice]} ${this.#oneOf(this.#hosts.members)}`;
      return void await this.#apply("bad update", { choice });
    }
    const faults = this.#oneOf(this.#operations.get(choice) ?? []).map((operation): Fault => ({
      operation,
      kind: chance.pick(["fail", "fail", "cancel", "disconnect", "crash"]),
      moment: chance.pick(["before", "during", "after"]),
    }));
    await this.#apply("failing update", { choice, faults });
  }

  /** Such a run may have to stop, but only for a rolling update or a failed health check. */
  async #digress(choice: Choice): Promise<void> {
    const hasHandler = this.#parts.some(({ load }) =>
      !["stop first", "version test"].includes(load) && !load.startsWith("role")
    );
    const requests = {
      "same update": { choice },
      "other daemon": { choice: choice === 0 ? 1 : 0 },
      "limit": { choice, omitted: this.#oneOf(this.#hosts.members) },
      "tags": {
        choice,
        tags: { only: this.#oneOf(this.#parts).map(({ name }) => name), skip: [] },
      },
      "skipped tags": { choice, tags: { only: [], skip: hasHandler ? [LOAD_TAG] : [] } },
    } satisfies Record<string, Request>;
    const how = this.#chance.pick(["same update", "other daemon", "limit", "tags", "skipped tags"]);
    const mayStop = this.#spec.batches || this.#parts.some((part) => part.serial || part.hasCheck);
    await (mayStop ? this.#apply(how, requests[how]) : this.#mustSucceed(how, requests[how]));
  }

  async #repair(choice: Choice): Promise<void> {
    this.#bad = undefined;
    if (this.#chance.happens(0.4)) {
      const failed = this.#release;
      this.#release = 0;
      await this.#mustSucceed("rollback", { choice, scenario: "rollback" });
      this.#release = failed;
      return;
    }
    // A run never overrides a condition, so only another version passes a version test.
    const needsRelease = this.#parts.some(({ load }) => load === "version test");
    if (needsRelease || this.#chance.happens(0.5)) this.#release++;
    await this.#mustSucceed("corrected update", { choice });
  }

  /** Returns the daemons that the input and the tags of a run select. */
  #daemonsOf({ choice, tags }: Request): string[] {
    if (tags?.skip.length) return [];
    return this.#parts.filter(({ name }) => !tags?.only.length || tags.only.includes(name))
      .flatMap(({ repeat, daemons }) => repeat === "input" ? daemons[choice] ?? [] : daemons);
  }

  #versionOf(daemon: string, sid: string): string {
    return this.#bad === `${daemon} ${sid}` ? BAD_VERSION : `v${this.#release}`;
  }

  async #mustSucceed(name: string, request: Request): Promise<void> {
    if (!await this.#apply(name, request)) return void this.problems.push(`repair: ${name} fails`);
    for (const sid of this.#hosts.members.filter((sid) => !request.omitted?.includes(sid))) {
      for (const daemon of this.#daemonsOf(request)) {
        const running = this.#hosts.facts.get(`running ${daemon} ${sid}`);
        if (running === this.#versionOf(daemon, sid)) continue;
        this.problems.push(`repair: after the ${name}, ${daemon} on ${sid} runs ${running}`);
      }
    }
  }

  #specOf({ choice, scenario: name = "go", omitted = [], tags }: Request): RunSpec {
    const { what } = this.#spec;
    ok("service" in what);
    const scenario = what.service.scenarios.get(name);
    ok(scenario);
    const versions = this.#parts.flatMap(({ daemons }) => daemons).map((daemon) => [
      daemon,
      Object.fromEntries(this.#hosts.members.map((sid) => [sid, this.#versionOf(daemon, sid)])),
    ]);
    const objects = this.#parts.map(({ name, daemons }) => [name, daemons[choice]]);
    const input = { versions: Object.fromEntries(versions), objects: Object.fromEntries(objects) };
    return { ...this.#spec, what: { ...what, scenario }, input, omitted, tags };
  }

  /** Returns whether the run was green. */
  async #apply(name: string, request: Request): Promise<boolean> {
    const { choice, faults = [] } = request;
    const note = (line: string) => void this.trace.push(`  ${line}`);
    this.trace.push(`${name} v${this.#release} ${JSON.stringify(request)}`);
    await using cleanup = new AsyncDisposableStack();
    const { run, store } = await this.#operators.start(this.#specOf(request), (report) => {
      for (const { message } of report.faults) note(`${report.sid}: ${message}`);
    }, cleanup);
    const world = { hosts: this.#hosts, chance: this.#chance, faults, note, store };
    const execution = new Execution(run, world);
    const isGreen = await execution.finish();
    if (!this.#operations.has(choice)) this.#operations.set(choice, execution.operations);
    const outcome = `${name}: ${isGreen ? "green" : "not green"}`;
    this.counts.set(outcome, (this.counts.get(outcome) ?? 0) + 1);
    this.trace.push(outcome, ...this.#operators.openWork);
    this.problems.push(...this.#hosts.listOutages(this.#parts, this.#spec.batches?.size));
    if (isGreen && request.scenario !== "rollback") this.#checkSelectedWork(request);
    return isGreen;
  }

  #checkSelectedWork(request: Request): void {
    const selected = this.#daemonsOf(request);
    const leftOut = this.#parts.flatMap(({ name, daemons }) => {
      const others = daemons.filter((daemon) => !selected.includes(daemon));
      return others.length > 0 ? [name, ...others] : [];
    });
    const { omitted = [] } = request;
    this.problems.push(...this.#hosts.listUnfinished(this.#parts, [...leftOut, ...omitted]));
  }
}
