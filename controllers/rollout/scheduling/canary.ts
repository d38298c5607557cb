// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the workers that get a configuration change in a set without an update strategy: first one
 * canary, and all others at once when it has passed the health gate.
 *
 * A canary counts only while it runs its desired configuration, so a further change needs a new canary.
 * For the same reason, the slots of the other workers are valid for one version of their configuration.
 *
 * @module
 */

import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Finding } from "../../safety/evidence/checks.ts";
import type { SlotFacts, SlotMember } from "./slot_queue.ts";
import { CONFIG_PURPOSE, toleratedOf } from "../../safety/guards/slot_state.ts";

/** How many ready machines are checked to find a healthy canary. */
const CANARY_CHOICES = 5;

/** The candidates whose health {@linkcode admitByCanary} needs, the most important first. */
export function selectForBaseline(
  candidates: readonly SlotMember[],
  facts: SlotFacts,
): readonly SlotMember[] {
  if (!facts.hasCanary) return candidates;
  const suspects = new Set(
    candidates.filter(({ id, slotRequest, purpose }) =>
      purpose || slotRequest === SlotRequest.UNHEALTHY || findRegression(id, facts) !== undefined
    ),
  );
  const others = candidates.filter((member) => !suspects.has(member));
  if (isCanaryRunning(facts)) return [...suspects];
  return [...others.slice(0, CANARY_CHOICES), ...suspects, ...others.slice(CANARY_CHOICES)];
}

/** The candidates that are broken or need no canary otherwise, and the next canary if one is needed. */
export function admitByCanary(
  candidates: readonly SlotMember[],
  facts: SlotFacts,
): readonly SlotMember[] {
  if (!facts.hasCanary) return candidates;
  const { exempt = [], waiting = [] } = Object.groupBy(
    candidates,
    (member) => member.purpose || member.isBroken ? "exempt" : "waiting",
  );
  if (isCanaryRunning(facts)) return exempt;
  const canaries = passedCanaries(facts);
  const followers = waiting.filter(({ id }) => canaries.some((each) => covers(each, id, facts)))
    .map((member) => withMarks(member, { configVersion: member.configVersion ?? "" }));
  // A machine with a slot may get the next change too, which would make it a second canary.
  const isBusy = followers.length > 0 || changingSlots(facts).length > 0 ||
    exempt.some(({ id }) => findRegression(id, facts) !== undefined);
  if (isBusy) return [...exempt, ...followers];
  const [canary] = waiting.toSorted((a, b) => countFailures(a, facts) - countFailures(b, facts));
  return canary === undefined ? exempt : [...exempt, withMarks(canary, { isCanary: true })];
}

function withMarks(member: SlotMember, marks: SlotMember["marks"]): SlotMember {
  return { ...member, marks: { ...member.marks, ...marks } };
}

function findRegression(id: string, { regressions }: SlotFacts): readonly Finding[] | undefined {
  return regressions?.find(({ machine }) => machine === id)?.findings;
}

/** A machine whose health is unknown is the last choice. */
function countFailures({ id }: SlotMember, { baselines }: SlotFacts): number {
  const findings = baselines?.get(id) ?? [];
  const isUnknown = findings.some(({ check }) => check === "talos-api");
  return isUnknown ? Number.MAX_SAFE_INTEGER : findings.length;
}

/** The slots for configuration changes that a new canary has to wait for. */
function changingSlots({ members, current: { slots } }: SlotFacts): MachineSlot[] {
  const byId = new Map(members.map((member) => [member.id, member]));
  return slots.filter(({ machine, purpose, isCanary, tolerated, configVersion }) => {
    const { isSkipped = true, isConnected = false, sentVersion = 0 } = byId.get(machine) ?? {};
    // A worker that takes a newer change than its slot was assigned for is the canary of that change.
    const hasNewerChange = configVersion !== "" && sentVersion > Number(configVersion);
    const canTestChange = isConnected && !tolerated.includes("kubelet");
    // The change may be the reason why a canary is disconnected.
    const isAwaited = isCanary || hasNewerChange || canTestChange;
    return purpose === CONFIG_PURPOSE && !isSkipped && isAwaited;
  });
}

function isCanaryRunning(facts: SlotFacts): boolean {
  return changingSlots(facts).some(({ isCanary }) => isCanary);
}

/** The canaries that have passed the health gate with the configuration that is still desired. */
function passedCanaries(facts: SlotFacts): MachineSlot[] {
  const { members, current: { slots, changed = [] } } = facts;
  return changed.filter(({ machine, isCanary }) =>
    isCanary && !slots.some((slot) => slot.machine === machine) &&
    findRegression(machine, facts) === undefined &&
    members.some(({ id, isUpToDate, isConnected, isLeaving }) =>
      id === machine && isUpToDate && isConnected && !isLeaving
    )
  );
}

/**
 * Whether a passed canary lets this machine be changed. A canary counts once for each machine, and
 * only if it has passed every check that the machine passes.
 */
function covers(canary: MachineSlot, id: string, { baselines, current }: SlotFacts): boolean {
  const earlier = current.changed?.find(({ machine }) => machine === id);
  if (earlier !== undefined && earlier.number > canary.number) return false;
  const failing: string[] = (baselines?.get(id) ?? []).map(({ check }) => check);
  return toleratedOf(canary).every((check) => failing.includes(check));
}
