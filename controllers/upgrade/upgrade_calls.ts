// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries out the steps of an upgrade. Each call can be made twice, and what it runs into is a result:
 * users read it in the status of the upgrade.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../base/clock.ts";
import { codeOf, formatError } from "../../base/errors.ts";
import { redactParameters } from "../../base/redact.ts";
import type { KubernetesApi } from "../../kubernetes/api.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Step as Step,
} from "../../proto/gen/batuta/upgrade_pb.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { NewSystem, UpgradeCalls } from "../../talos/upgrade.ts";
import { listedNames } from "../cluster/listed.ts";
import { isWell } from "../config/return_plan.ts";
import { askToLeave, setClosed } from "../removal/leave_cluster.ts";
import type { NodeReference } from "../removal/removal_facts.ts";
import type { Image } from "./system_image.ts";
import {
  type Changes,
  entering,
  isUp,
  type UpgradeAction,
  type UpgradeFacts,
} from "./upgrade_facts.ts";
import { notInstalled } from "./upgrade_steps.ts";
/** What is reached outside the state. */
export interface UpgradePorts {
  readonly talos: UpgradeCalls;
  readonly kubernetes: Pick<
    KubernetesApi,
    "listNodes" | "setUnschedulable" | "listLeavingPods" | "evict"
  >;
  /** The last lines of a machine's kernel log without secrets, or those of the boot before. */
  readonly lastLogLines: (
    machine: string,
    isOfBootBefore: boolean,
    signal: AbortSignal,
  ) => Promise<string[]>;
  readonly clock: Pick<Clock, "nowMs">;
}

/** Whom the calls are made on. */
export interface CallFacts extends UpgradeFacts {
  readonly target: TalosTarget;
  /** Absent where the machine has none. */
  readonly node: NodeReference | undefined;
  readonly referenceOf: (image: Image) => string;
  /** Its configuration has arguments for the installer to hand to the kernel. */
  readonly hasInstallArgs: () => boolean;
}

/** Until an image is pulled again, in ms. */
const PULL_AGAIN_MS = 30_000;
/** So much of a machine's words is kept, in characters. */
const MAX_WORDS = 1_000;

/** Makes a call and says how the record changes by it. */
export async function carryOut(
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
      ? { obstacle, retryAt: timestampFromMs(ports.clock.nowMs() + PULL_AGAIN_MS) }
      : { obstacle };
  }
}

function shown(words: string): string {
  return redactParameters(words).slice(0, MAX_WORDS);
}

async function makeCall(
  ports: UpgradePorts,
  { call, record }: UpgradeAction,
  facts: CallFacts,
  signal: AbortSignal,
): Promise<Changes> {
  const { talos, kubernetes, clock } = ports;
  const { target, node } = facts;
  const next = (step: Step): Changes => entering(step, clock.nowMs());
  switch (call) {
    case "pull":
      await talos.pullInstaller(target, newSystemOf(record, facts), { signal });
      return { boot: target.boot, obstacle: "", error: "" };
    case "inspect": {
      const nodes = node === undefined ? [] : await kubernetes.listNodes(node.cluster, { signal });
      const found = nodes.find(({ name }) => name === node?.name);
      if (found === undefined) return next(Step.INSTALL);
      // A node that a user has closed stays closed afterwards.
      return { ...next(Step.DRAIN), cordoned: record.cordoned || !found.isUnschedulable };
    }
    case "drain": {
      const obstacle = node && await drainNode(kubernetes, node, signal);
      return obstacle === undefined ? next(Step.INSTALL) : { obstacle };
    }
    case "install": {
      const outcome = await talos.replaceSystem(target, newSystemOf(record, facts), { signal });
      if (outcome.kind !== "refused") {
        return next(outcome.kind === "reboots" ? Step.RETURN : Step.REBOOT);
      }
      const log = await ports.lastLogLines(target.machineId, false, signal);
      return { ...next(Step.RELEASE), failure: notInstalled(shown(outcome.words)), log };
    }
    case "reboot":
      await talos.bootNewSystem(target, { signal });
      return next(Step.RETURN);
    case "tidy": {
      const isProven = record.hasFallback && isWell(facts.live);
      if (record.cordoned && node !== undefined) await setClosed(kubernetes, node, false, signal);
      if (isProven) await talos.dropFallback(target, { signal });
      return { cordoned: false, hasFallback: record.hasFallback && !isProven };
    }
    case "readLog":
    case "readLogBefore":
      return { log: await ports.lastLogLines(target.machineId, call === "readLogBefore", signal) };
  }
}

function newSystemOf({ target }: MachineUpgradeSpec, facts: CallFacts): NewSystem {
  return {
    image: facts.referenceOf(target ?? facts.wanted),
    running: facts.seen?.talos ?? "",
    hasInstallArgs: facts.hasInstallArgs(),
    state: !isUp(facts) ? "maintenance" : isWell(facts.live) ? "well" : "ill",
    hasEtcd: facts.turn.joinsEtcd,
  };
}

/** Asks each pod to go once; says what is left, or nothing for a node that is empty. */
async function drainNode(
  kubernetes: UpgradePorts["kubernetes"],
  node: NodeReference,
  signal: AbortSignal,
): Promise<string | undefined> {
  const list = () => kubernetes.listLeavingPods(node.cluster, node.name, { signal });
  await setClosed(kubernetes, node, true, signal);
  const blocked = await askToLeave(kubernetes, node, await list(), signal);
  if (blocked.length > 0) return `pods may not leave: ${listedNames(blocked)}`;
  const left = (await list()).map(({ namespace, name }) => `${namespace}/${name}`);
  return left.length === 0 ? undefined : `pods have not ended: ${listedNames(left)}`;
}
