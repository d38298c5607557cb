// SPDX-License-Identifier: AGPL-3.0-or-later

/** Executes one run with the real planner and the agent's real task runner, and injects a fault. @module */

import { create } from "@bufbuild/protobuf";
import { ApplyRequestSchema, OsFactsSchema } from "../../../proto/gen/soul/keeper_pb.ts";
import type { HostRequest } from "../../../soulstack/destiny/plan/host_progress.ts";
import type { Run } from "../../../soulstack/destiny/plan/run.ts";
import { applyRequest } from "../../../soulstack/soul/apply_request.ts";
import { RunMemory } from "../../../soulstack/soul/host/host.ts";
import type { Plan } from "../../../soulstack/soul/host/plan.ts";
import type { Chance } from "../chance.ts";
import type { Hosts } from "./hosts.ts";
import { simulateRole } from "./role.ts";

export interface Fault {
  /** After a disconnect or a crash of the sender, a host still finishes the request that it has. */
  readonly kind: "fail" | "cancel" | "disconnect" | "crash";
  /** The host, verb and subject of the operation that it strikes. */
  readonly operation: string;
  readonly moment: "before" | "during" | "after";
}

export interface Surroundings {
  readonly hosts: Hosts;
  readonly chance: Chance;
  readonly faults: readonly Fault[];
  readonly note: (line: string) => void;
  /** Stores the new entries of the journal, and with `isDue` also that others are closed. */
  readonly store: (isDue: boolean) => void;
}

export class Execution {
  /** The operations that hosts have begun. */
  readonly operations: string[] = [];
  readonly struck: Fault[] = [];
  readonly #run: Run;
  readonly #world: Surroundings;
  readonly #cancel = new AbortController();
  readonly #disconnected = new Set<string>();
  #hasCrashed = false;

  constructor(run: Run, world: Surroundings) {
    [this.#run, this.#world] = [run, world];
  }

  /** Returns whether the run has succeeded. */
  async finish(): Promise<boolean> {
    const open = new Set<Promise<unknown>>();
    while (!this.#hasCrashed) {
      const move = this.#run.next();
      this.#world.store(
        move.kind === "commit" || move.kind === "lock" || this.#world.chance.happens(0.2),
      );
      if (move.kind === "request") {
        const sent: Promise<unknown> = this.#send(move.request).then(() => open.delete(sent));
        open.add(sent);
      } else if (move.kind !== "wait") {
        if (move.kind === "lock") move.faults.forEach(({ message }) => this.#world.note(message));
        return move.kind === "commit";
      } else if (open.size > 0) await Promise.race(open);
      else throw new Error("The run waits, but no request is in flight");
    }
    await Promise.all(open);
    return false;
  }

  async #send({ sid, passage, tasks }: HostRequest): Promise<void> {
    const [run, { signal }] = [this.#run, this.#cancel];
    const isLost = () => this.#disconnected.has(sid);
    if (signal.aborted || isLost()) return run.finish(sid, passage, "not sent", false);
    await applyRequest(create(ApplyRequestSchema, { passage, tasks }), {
      os: create(OsFactsSchema),
      isDryRun: run.plan.isDry,
      request: String(passage),
      memory: new RunMemory(),
      signal,
      findPlanner: (module) =>
        Promise.resolve((params, { isDryRun }) => {
          const plan = (given: object) => this.#plan(sid, given);
          const { records } = this.#world.hosts;
          return module === "core.ansible.role"
            ? simulateRole(Object(params), {
              records,
              request: crypto.randomUUID(),
              isDryRun,
              plan,
            })
            : plan(Object(params));
        }),
    }, (event) => isLost() || run.record(sid, event));
    run.finish(sid, passage, isLost() ? "the connection was lost" : undefined);
  }

  #plan(
    host: string,
    { cmd = "write", path = "", content = "", args = [path.slice(1), content] }: {
      cmd?: string;
      path?: string;
      content?: string;
      args?: string[];
    },
  ): Plan {
    const [{ hosts, note }, result] = [this.#world, { exit_code: 0 }];
    if (cmd === "read") {
      const stdout = hosts.facts.get(`file ${args[0]} ${host}`) ?? "";
      return { steps: [], result: { ...result, stdout } };
    }
    if (cmd === "check") {
      if (hosts.facts.has(`running ${args[0]} ${host}`)) return { steps: [], result };
      throw new Error(`${args[0]} is down`);
    }
    if (path && hosts.facts.get(`file ${args[0]} ${host}`) === content) {
      return { steps: [], result };
    }
    const operation = `${host} ${cmd} ${path ? args[0] : args.join(" ")}`;
    const act = async () => {
      this.operations.push(operation);
      await this.#pass(operation, "before");
      hosts.begin(host, cmd, args);
      await this.#pass(operation, "during");
      hosts.complete(host, cmd, args);
      note(`${operation} ${content}`);
    };
    const verify = { summary: "verify", act: () => this.#pass(operation, "after") };
    return { steps: [{ summary: cmd, act }, verify], result };
  }

  /** Lets other hosts go ahead for a random while, and injects the fault of this moment. */
  async #pass(operation: string, moment: Fault["moment"]): Promise<void> {
    const { chance, faults, note } = this.#world;
    for (let turns = chance.below(30); turns > 0; turns--) await Promise.resolve();
    const fault = faults.find((each) => each.operation === operation && each.moment === moment);
    if (fault !== undefined) {
      this.struck.push(fault);
      note(`FAULT ${fault.kind} ${moment} ${operation}`);
      if (fault.kind === "fail") throw new Error("injected");
      if (fault.kind === "cancel") this.#cancel.abort();
      else if (fault.kind === "crash") this.#hasCrashed = true;
      else this.#disconnected.add(operation.split(" ")[0] ?? "");
    }
    this.#cancel.signal.throwIfAborted();
  }
}
