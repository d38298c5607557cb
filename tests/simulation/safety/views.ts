// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks that the cards, the list of machines and `explain` agree with each other and the machines. @module */

import { listResources } from "../../../lib/cosi/typed.ts";
import type {
  Operation,
  Operation_Machine as MachineProgress,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { MachineState, type Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { PEER_SILENT_MS } from "../../../server/join/link_monitor.ts";
import { explainCluster, readerOfAll } from "../../../server/view/explain/cluster.ts";
import type { Row } from "../../../server/view/fleet/row.ts";
import { describeCluster } from "../../../server/view/progress/feed.ts";
import type { Machine } from "../world/machine.ts";
import type { RolloutSite } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";

/** The time in which a running server notices a lost machine, and its controllers store their waits. */
const NOTICE_MS = PEER_SILENT_MS + 90_000;

/** The views of an unchanged situation are read again after this time, because waits become faults. */
const REREAD_MS = 3 * 60_000;

/** A machine takes these steps itself, so it must be on. */
const OWN_STEPS = ["Installing", "Wiping"];

/** The waits that stop a removal or a drain on the machine that has them. */
const STOPS = ["RemovalBlocked", "RemovalTimedOut", "DrainTimedOut"];

/** Reads the views in each step in which other machines are off, or other waits hold, than before. */
export class ViewOracle {
  readonly #site: RolloutSite;
  readonly #offSinceMs = new Map<Machine, number>();
  #last = { situation: "", atMs: 0 };

  constructor(site: RolloutSite) {
    this.#site = site;
  }

  async check(): Promise<void> {
    const { server, world, world: { state, nowMs } } = this.#site;
    if (server?.isDead !== false) return;
    const off = this.#listOff(server.startedMs);
    const holds = listResources(state, ControllerWait).filter(({ spec }) =>
      spec.severity !== "progress"
    );
    const situation = [
      ...off.map(({ id }) => id),
      ...holds.map(({ metadata, spec }) => `${metadata.id} ${spec.code}`),
    ].join();
    const isKnown = situation === this.#last.situation && nowMs - this.#last.atMs < REREAD_MS;
    if (situation === "" || isKnown) return;
    this.#last = { situation, atMs: nowMs };
    const reader = readerOfAll(state, nowMs);
    const sources = { state, runtime: server.runtime };
    const { operations = [] } = await describeCluster(sources, reader, CLUSTER, (all) => all);
    if (operations.length === 0) return;
    const hasStop = holds.some(({ spec }) => STOPS.includes(spec.code));
    const problems = hasStop ? await explainCluster(state, CLUSTER, nowMs) : [];
    for (const operation of operations as Operation[]) {
      for (const machine of operation.machines) {
        const isOff = off.some(({ id }) => id === machine.id);
        const lie = findLie(operation, machine, reader.findMachine(machine.id), isOff, problems);
        if (lie) world.violate("views", `${operation.headline}: ${machine.id} ${lie}`);
      }
    }
  }

  /** The machines that the server must know to be off. One that has announced a reboot may be slow. */
  #listOff(startedMs: number): Machine[] {
    const { machines, nowMs } = this.#site.world;
    return machines.filter((machine) => {
      if (machine.stage !== "off") return void this.#offSinceMs.delete(machine);
      const sinceMs = Math.max(this.#offSinceMs.getOrInsert(machine, nowMs), startedMs);
      return !machine.isGoingDown && nowMs - sinceMs > NOTICE_MS;
    });
  }
}

function findLie(
  { kind, phase, steps }: Operation,
  { id, state, step }: MachineProgress,
  row: Row | undefined,
  isOff: boolean,
  problems: readonly Obstacle[],
): string | undefined {
  const label = steps[step]?.label ?? "";
  const stop = problems.find(({ code, refs }) =>
    STOPS.includes(code) && refs.some((ref) => ref.id === id)
  );
  if (kind === "leave" && stop?.code === "RemovalBlocked" && row?.stage === "disconnected") {
    if (row.state === MachineState.CHANGING && !row.cause?.code.endsWith("OutOfService")) {
      return `is rebooting in the list, but explain says: ${stop.reason}`;
    }
    if (stop.isFault && phase === "progressing") return `is blocked in explain: ${stop.reason}`;
  }
  if (state !== "active") return undefined;
  if (kind === "leave" && stop) return `is "${label}", but explain says: ${stop.reason}`;
  if (isOff && OWN_STEPS.includes(label)) return `is "${label}", but it is off`;
  if (row?.state === MachineState.OFFLINE && kind !== "leave") {
    return `is "${label}", but disconnected in the list`;
  }
}
