// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes the Talos calls of an upgrade. Every call is idempotent, and its errors are
 * stored in the upgrade's status instead of being thrown.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import { isOlderRelease, parseRelease } from "../../../lib/lang/version.ts";
import type { MachineUpgradeSpec } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { etcdDowngradeFor } from "../../../resources/talos/compatibility.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import type { UpgradeCalls, UpgradeParameters } from "../../../talos/upgrade.ts";
import { isTalosReady } from "../../rollout/gate/return_plan.ts";
import type { Image } from "../../config/image/system_image.ts";
import {
  type Changes,
  imageToInstall,
  isUp,
  type UpgradeAction,
  type UpgradeFacts,
} from "./upgrade_facts.ts";
import { transition, type UpgradeEvent } from "./upgrade_states.ts";
import { notInstalled } from "./upgrade_steps.ts";
import { reportsEtcdDown } from "../../safety/evidence/condition.ts";
import { UNCHECKED } from "../../rollout/disruption/final_check.ts";

/** The external dependencies of an upgrade. */
export interface UpgradePorts {
  readonly talos: UpgradeCalls;
  /** Reads the last lines of the redacted kernel log, from the current or the previous boot. */
  readonly lastLogLines: (
    machine: string,
    isOfBootBefore: boolean,
    signal: AbortSignal,
  ) => Promise<string[]>;
  readonly clock: Pick<Clock, "nowMs">;
}

/** The machine that the calls address. */
export interface CallFacts extends UpgradeFacts {
  readonly target: TalosTarget;
  readonly isPowerCycle: boolean;
  readonly referenceOf: (image: Image) => string;
  /** Whether the machine configuration sets extra kernel arguments for the installer. */
  readonly hasInstallArgs: () => boolean;
}

/** The delay before a failed image pull is retried. */
const PULL_RETRY_MS = 30_000;
/** A pull ahead delays a change of the version by at most this time. containerd resumes the pull. */
const PULL_AHEAD_MS = 2 * 60_000;
/** The maximum length of a stored error from the machine, in characters. */
const MAX_ERROR_LENGTH = 1_000;
const TRANSIENT = ["unavailable", "deadlineExceeded"];

/** Makes a call and returns the resulting changes to the MachineUpgrade. */
export async function runUpgradeCall(
  ports: UpgradePorts,
  action: UpgradeAction,
  facts: CallFacts,
  signal: AbortSignal,
): Promise<Changes> {
  try {
    return await makeCall(ports, action, facts, signal);
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    const obstacle = shown(formatError(error));
    return action.call === "pull"
      ? { obstacle, retryAt: timestampFromMs(ports.clock.nowMs() + PULL_RETRY_MS) }
      : { obstacle };
  }
}

function shown(words: string): string {
  return redactParameters(words).slice(0, MAX_ERROR_LENGTH);
}

async function makeCall(
  ports: UpgradePorts,
  { call, record }: UpgradeAction,
  facts: CallFacts,
  signal: AbortSignal,
): Promise<Changes> {
  const { talos, clock } = ports;
  const { target, check = UNCHECKED } = facts;
  const next = (event: UpgradeEvent): Changes => transition(record.step, event, clock.nowMs());
  switch (call) {
    case "pull":
      await talos.pullInstaller(target, newSystemOf(record, facts), { signal });
      return { boot: target.boot, obstacle: "", error: "", retryAt: undefined };
    case "pullAhead":
      // The pull is repeated in the machine's turn, which reports a failure.
      await talos.pullInstaller(target, newSystemOf(record, facts), {
        signal: AbortSignal.any([signal, AbortSignal.timeout(PULL_AHEAD_MS)]),
      }).catch(() => signal.throwIfAborted());
      return {};
    case "downgradeEtcd": {
      const obstacle = await downgradeEtcd(talos, facts, signal);
      return obstacle === undefined ? next("etcdCompatible") : { obstacle };
    }
    case "install": {
      const cleared = await check.clear(target, signal);
      const outcome = await talos.replaceSystem(cleared, newSystemOf(record, facts), { signal });
      if (outcome.kind !== "refused") {
        return next(outcome.kind === "reboots" ? "rebootAccepted" : "installed");
      }
      const log = await ports.lastLogLines(target.machineId, false, signal);
      return { ...next("installRefused"), failure: notInstalled(shown(outcome.words)), log };
    }
    case "reboot":
      await talos.bootNewSystem(await check.clear(target, signal), {
        signal,
        isPowerCycle: facts.isPowerCycle,
      });
      return next("rebootAccepted");
    case "cleanUp":
      if (record.hasFallback) await talos.dropFallback(target, { signal });
      if (record.cancelsEtcdDowngrade) {
        // Usually no downgrade is enabled, which Talos reports as an error without a code.
        await talos.cancelEtcdDowngrade(target, { signal }).catch((error) => {
          if (signal.aborted || TRANSIENT.includes(codeOf(error) ?? "")) throw error;
        });
      }
      return { hasFallback: false, cancelsEtcdDowngrade: false };
    case "readLog":
    case "readLogBefore":
      return { log: await ports.lastLogLines(target.machineId, call === "readLogBefore", signal) };
  }
}

function newSystemOf(record: MachineUpgradeSpec, facts: CallFacts): UpgradeParameters {
  return {
    image: facts.referenceOf(imageToInstall(record, facts)),
    running: facts.seen?.talos ?? "",
    hasInstallArgs: facts.hasInstallArgs(),
    state: !isUp(facts) ? "maintenance" : isTalosReady(facts.live) ? "healthy" : "unhealthy",
    hasEtcd: facts.slotState.joinsEtcd,
    isPowerCycle: facts.isPowerCycle,
  };
}

/**
 * Brings the machine's etcd data to the version of the target Talos. Returns why the installation
 * must still wait. Each control plane checks its own member, so none is replaced before its migration.
 */
async function downgradeEtcd(
  talos: UpgradeCalls,
  facts: CallFacts,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { target, seen, wanted, live } = facts;
  const version = etcdDowngradeFor(seen?.talos ?? "", wanted.talos);
  if (version === undefined) return undefined;
  let storage: string;
  try {
    storage = await talos.etcdStorageVersion(target, { signal });
  } catch (error) {
    // A member that does not start cannot be migrated, and the rollback may be what fixes it.
    if (reportsEtcdDown(live) && !signal.aborted) return undefined;
    throw error;
  }
  const [stored, needed] = [parseRelease(storage), parseRelease(version)];
  if (stored && needed && !isOlderRelease(needed, stored)) return undefined;
  await talos.enableEtcdDowngrade(target, version, { signal });
  return `the etcd storage version is still ${storage}`;
}
