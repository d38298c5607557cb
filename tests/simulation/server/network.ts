// SPDX-License-Identifier: AGPL-3.0-or-later

/** Delivers the calls of one server process: slowly, or in vain. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { Disk } from "../world/disks.ts";
import type { Action, Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { Config } from "../world/configs.ts";

// Made once: their stack traces would take a large part of a run's time.
/** The error of a call that nobody answers. */
export const NO_ANSWER = new CodedError("unavailable", "No answer");
const TIMED_OUT = new CodedError("deadlineExceeded", "No answer in time");
const BUSY = new CodedError("failedPrecondition", "another operation is in progress");

/** The longest time that a slow call takes to arrive. */
const SLOW_MS = 3_000;

/** The oracle, which hears of each destructive call before it takes effect. */
export interface Judge {
  judge(action: Action, machine: Machine, sentMs: number, cause?: string): void;
  judgeInstallation(machine: Machine, disk: Disk): void;
  judgeDataWipe(machine: Machine, disk: Disk): void;
  judgeFreeDiskWipe(machine: Machine, disk: Disk): void;
  judgeImmediate(action: "reboot" | "shut down", machine: Machine, sentMs: number): void;
  judgeConfiguration(machine: Machine, config: Config): void;
  judgeUncordon(machine: Machine): void;
  readonly etcd: EtcdJudge;
}

/** The part of the oracle that hears of etcd's maintenance. */
export interface EtcdJudge {
  judgeMaintenance(
    call: "compact" | "defragment" | "disarm",
    machine: Machine,
    sentMs: number,
  ): void;
  judgeOrphanRemoval(sentMs: number): void;
  judgeRestore(call: "leave" | "wipe" | "recover", machine: Machine): void;
}

/** The connections of one server process. */
export interface Network {
  readonly world: World;
  readonly oracle: Judge;
  /** Throws if the process is dead, or the message is lost. */
  readonly mayFail: (share: number) => void;
  /** Ends with the process. */
  readonly signal: AbortSignal;
}

/** Delivers a call. One that the receiver does not hear fails after `timeoutMs`. */
export async function deliver<T>(
  { world: { clock, chance, slowRate }, mayFail, signal }: Network,
  kind: "read" | "write",
  timeoutMs: number,
  answer: (sentMs: number) => T,
  isHeard: () => boolean,
): Promise<T> {
  // The health gate reads every second, and one lost answer restarts its stabilization period.
  const [sentMs, share] = [clock.nowMs(), kind === "read" ? 0.1 : 1];
  mayFail(share);
  if (chance.happens(slowRate)) await clock.sleep(chance.below(SLOW_MS));
  if (!isHeard()) {
    if (timeoutMs > 0) await clock.sleep(timeoutMs, signal);
    throw timeoutMs > 0 ? TIMED_OUT : NO_ANSWER;
  }
  const result = answer(sentMs);
  mayFail(share);
  return result;
}

/** A call to the Talos API of one boot of a machine. */
type MachineCall = <T>(
  target: Pick<TalosTarget, "machineId" | "boot">,
  does: (machine: Machine, sentMs: number) => T,
) => Promise<T>;

/** The calls that read and change machines. */
export function machineCalls(network: Network): Record<"read" | "write", MachineCall> {
  const call = (kind: "read" | "write"): MachineCall => ({ machineId, boot }, does) => {
    const machine = network.world.machine(machineId);
    const isHeard = (): boolean => machine.isReachable && machine.boot === boot;
    const timeoutMs = machine.isGoingDown || machine.boot !== boot ? 0 : 10_000;
    return deliver(network, kind, timeoutMs, (sentMs) => {
      if (kind === "write" && machine.isGoingDown) throw BUSY;
      return does(machine, sentMs);
    }, isHeard);
  };
  return { read: call("read"), write: call("write") };
}

/** Stands in for a call that nothing in the simulation should cause. */
export function unexpected(): Promise<never> {
  return Promise.reject(new TypeError("The simulation does not expect this call"));
}
