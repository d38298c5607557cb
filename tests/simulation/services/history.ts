// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded property test of Soul Stack's language. Operators edit a generated service and apply it,
 * while tasks fail, runs are canceled, connections break and the sender crashes. A second set of
 * hosts gets the same service without faults.
 *
 * - After a green run or drift check, no host that it selected has unfinished work.
 * - After a green run of the whole service, both sets of hosts are equal.
 * - A daemon is never down on more members than `serial` allows.
 * - A run of the whole service without a fault is green, and the next one triggers no handler.
 *
 * @module
 */

import { nextTick } from "../../../lib/base/tick.ts";
import { memoize } from "../../../soulstack/destiny/memoize.ts";
import type { RunSpec } from "../../../soulstack/destiny/plan/plan.ts";
import { Run } from "../../../soulstack/destiny/plan/run.ts";
import { member, orderOf } from "../../../soulstack/destiny/testing.ts";
import { Chance } from "../chance.ts";
import type { SimulationResult } from "../simulation.ts";
import { Execution, type Fault } from "./execution.ts";
import { Hosts } from "./hosts.ts";
import { Operators } from "./operators.ts";
import { RepairHistory } from "./repairs.ts";
import { filesOf, type Part, randomPart } from "./service.ts";

class History {
  readonly trace: string[] = [];
  readonly problems: string[] = [];
  readonly counts = new Map<string, number>();
  readonly #chance: Chance;
  readonly #operators: Operators;
  readonly #hosts: Hosts;
  readonly #faultless: Hosts;
  /** The wanted configurations by daemon and host. There are few, so that old ones return. */
  readonly #versions = new Map<string, string>();
  readonly #readService = memoize(
    Infinity,
    (parts) => orderOf(filesOf(JSON.parse(parts))),
  );
  #parts: Part[] = [];
  /** The operations of recent runs, from which faults are chosen. */
  #operations: string[] = [];
  #lastFaults: readonly Fault[] = [];

  constructor(seed: number, operators: Operators) {
    const chance = this.#chance = new Chance(seed);
    const members = ["a", "b", "m", "n"].slice(0, 2 + chance.below(3));
    [this.#hosts, this.#faultless] = [new Hosts(members), new Hosts(members)];
    this.#operators = operators;
    for (let count = 1 + chance.below(2); count > 0; count--) this.#addPart();
  }

  async live(steps: number): Promise<void> {
    const chance = this.#chance;
    await this.#applyAll(chance.happens(0.2));
    for (let step = 0; step <= steps && this.problems.length === 0; step++) {
      if (step === 0 || chance.happens(0.5)) this.#changeVersions();
      if (chance.happens(0.3)) this.#edit();
      if (chance.happens(0.3)) this.#note(this.#operators.change());
      if (chance.happens(0.3)) await this.#applyPartly();
      if (this.problems.length === 0) await this.#applyAll(step < steps && chance.happens(0.8));
    }
    if (this.problems.length > 0) return;
    const { operations, expected } = await this.#applyAll(false);
    const repeated = operations.filter((each) => !expected.includes(each));
    this.problems.push(...repeated.map((each) => `repeated: ${each}`));
  }

  #note(event: string, details = ""): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1);
    this.trace.push(`${event} ${details}`);
  }

  #inserted<T>(items: readonly T[], item: T): T[] {
    return items.toSpliced(this.#chance.below(items.length + 1), 0, item);
  }

  #oneOf<T>(items: readonly T[]): T[] {
    return items.slice(this.#chance.below(items.length)).slice(0, 1);
  }

  #addPart(): void {
    const part = randomPart(this.#chance, `p${this.#parts.length}`);
    this.#parts = this.#inserted(this.#parts, part);
    this.#note("new part", JSON.stringify(part));
  }

  #edit(): void {
    const edit = this.#chance.pick(["new part", "new daemon", "new daemon", "reorder", "nest"]);
    if (edit === "new part") return this.#addPart();
    this.#parts = this.#parts.map((part) => {
      const { name, daemons } = part;
      if (edit === "reorder") return { ...part, daemons: daemons.toReversed() };
      if (edit === "nest") {
        return { ...part, nesting: this.#chance.pick(["none", "block", "include"]) };
      }
      return { ...part, daemons: this.#inserted(daemons, `${name}_${daemons.length}`) };
    });
    if (edit === "reorder") this.#parts.reverse();
    this.#note(
      edit,
      this.#parts.map(({ daemons, nesting }) => `${daemons} (${nesting})`).join(" "),
    );
  }

  #changeVersions(): void {
    const share = this.#chance.pick([0.3, 1]);
    for (const daemon of this.#parts.flatMap(({ daemons }) => daemons)) {
      for (const sid of this.#hosts.members.filter(() => this.#chance.happens(share))) {
        this.#versions.set(`${daemon} ${sid}`, `v${this.#chance.below(4)}`);
      }
    }
    this.#note("new versions");
  }

  #specOf(parts: readonly Part[]): RunSpec {
    const { members } = this.#hosts;
    const versions = parts.flatMap(({ daemons }) => daemons).map((daemon) => [
      daemon,
      Object.fromEntries(
        members.map((sid) => [sid, this.#versions.get(`${daemon} ${sid}`) ?? "v0"]),
      ),
    ]);
    return {
      ...this.#readService(JSON.stringify(parts)),
      input: { versions: Object.fromEntries(versions) },
      hosts: [...members.map((sid) => member(sid, "member")), member("lb")],
    };
  }

  /** A broken member often stays broken, and sometimes two things go wrong in one run. */
  #chooseFaults(): readonly Fault[] {
    const chance = this.#chance;
    if (this.#lastFaults.length > 0 && chance.happens(0.3)) return this.#lastFaults;
    return Array.from({ length: chance.pick([1, 1, 2]) }, () => this.#oneOf(this.#operations))
      .flat().map((operation) => ({
        operation,
        kind: chance.pick(["fail", "fail", "cancel", "cancel", "disconnect", "crash"]),
        moment: chance.pick(["before", "during", "after"]),
      }));
  }

  async #applyAll(hasFaults: boolean): Promise<{ operations: string[]; expected: string[] }> {
    const [chance, spec] = [this.#chance, this.#specOf(this.#parts)];
    const world = { hosts: this.#faultless, chance, faults: [], note() {}, store() {} };
    const reference = new Execution(new Run(spec, () => {}), world);
    if (!await reference.finish()) this.problems.push("stuck: the run fails on faultless hosts");
    if (reference.operations.length > 0) this.#operations = reference.operations;
    const batches = chance.happens(0.15)
      ? { size: 1 + chance.below(2), maxFailures: 0 }
      : undefined;
    this.#note(batches ? "run in batches" : "run", String(batches?.size ?? ""));
    const { isGreen, execution } = await this.#apply({ ...spec, batches }, hasFaults);
    if (isGreen) this.problems.push(...this.#hosts.listDifferences(this.#faultless));
    else if (execution.struck.length === 0) this.problems.push("stuck: a run without faults fails");
    return { operations: execution.operations, expected: reference.operations };
  }

  /** Such a run may be unable to finish the open work, and answers only for the work that it selects. */
  async #applyPartly(): Promise<void> {
    const how = this.#chance.pick(["drift check", "without a host", "without a daemon", "renamed"]);
    const [left = ""] = this.#oneOf(
      how === "without a host"
        ? this.#hosts.members
        : this.#parts.flatMap(({ daemons }) => daemons),
    );
    const parts = this.#parts.map((part) => ({
      ...part,
      ...how === "renamed" && { label: ` renamed ${part.name}` },
      ...how === "without a daemon" && { daemons: part.daemons.filter((each) => each !== left) },
    })).filter(({ daemons }) => daemons.length > 0);
    const omitted = how === "without a host" ? [left] : [];
    const removed = this.#parts.map(({ name }) => name)
      .filter((name) => parts.every((part) => part.name !== name));
    const leftOut = how.startsWith("without") ? [left, ...removed] : [];
    this.#note(how, leftOut.join());
    await this.#apply(
      { ...this.#specOf(parts), omitted, isDry: how === "drift check" },
      false,
      leftOut,
    );
  }

  async #apply(
    spec: RunSpec,
    hasFaults: boolean,
    leftOut: readonly string[] = [],
  ): Promise<{ isGreen: boolean; execution: Execution }> {
    const [hosts, note] = [this.#hosts, (line: string) => void this.trace.push(`  ${line}`)];
    let hasDrift = false;
    await using cleanup = new AsyncDisposableStack();
    const { run, store } = await this.#operators.start(spec, ({ status, faults, sid }) => {
      hasDrift ||= spec.isDry && (status === "changed" || status === "unknown");
      for (const { message } of faults) note(`${sid}: ${message}`);
    }, cleanup);
    const faults = hasFaults ? this.#chooseFaults() : [];
    const execution = new Execution(run, { hosts, chance: this.#chance, faults, note, store });
    const isGreen = await execution.finish() && !hasDrift;
    if (hasFaults) this.#lastFaults = execution.struck;
    for (const { kind } of execution.struck) this.#note(`had fault: ${kind}`);
    this.#note(isGreen ? "green" : "not green");
    this.problems.push(...hosts.listOutages(this.#parts));
    if (isGreen) this.problems.push(...hosts.listUnfinished(this.#parts, leftOut));
    return { isGreen, execution };
  }
}

/** Runs one seed. Each step is a run that may fail. */
export async function simulateServices(seed: number, steps = 3): Promise<SimulationResult> {
  // A seed never waits, and the runtime frees weakly held objects only between event loop turns.
  await nextTick();
  using operators = new Operators(seed % 2 === 0);
  const history = new History(seed, operators);
  await history.live(steps);
  using others = new Operators(seed % 2 === 0);
  const repairs = new RepairHistory(seed, others);
  await repairs.live(steps);
  return {
    seed,
    problems: [...history.problems, ...repairs.problems],
    trace: [...history.trace, ...repairs.trace],
    counts: new Map([...history.counts, ...repairs.counts]),
  };
}
