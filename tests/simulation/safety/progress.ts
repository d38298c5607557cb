// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the operations that have not ended. It judges by the machines and by the user's commands.
 *
 * @module
 */

import { listResources } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { SecretRotation } from "../../../resources/rotation/rotation.ts";
import { hasEnded, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { hasFault } from "../world/versions.ts";
import type { Machine } from "../world/machine.ts";
import type { Site } from "./site.ts";
import { setOf } from "../world/world.ts";

/** The machines that are broken by a change that the user has taken back. */
export function listUnreverted({ world, user }: Site): Machine[] {
  if (user.patches.hasMistake || user.talos.isBad) return [];
  return world.machines.filter((machine) =>
    !machine.isDead && user.isStaying(machine) && machine.components?.isHealthy === false &&
    (hasFault(machine.version, "unhealthy") || machine.config?.text.includes("no-such-value"))
  );
}

/** What has been asked for and has not happened. */
export function listUnfinished({ world, user, ledger, hooks, backups }: Site): string[] {
  const { machines, etcd, nodes, state } = world;
  const { version } = user;
  const addresses = String(user.staying(true).map(({ address }) => address).sort());
  const lacksAddresses = ({ isControlPlane, config }: Machine): boolean =>
    world.profile.hasAddressList && !isControlPlane &&
    String(config?.hostEntries.toSorted()) !== addresses;
  const isDrained = (id: string): boolean =>
    machines.some((each) => each.id === id && user.wantsDrained(each));
  const { issuingCa, talosTrust } = user.staying(true)[0]?.config ?? {};
  const unfinished = machines.flatMap((machine) => {
    const { id, components, isControlPlane } = machine;
    // The disk of a control plane that a restore has left out still has the earlier etcd.
    const isMember = machine.isMember && machine.etcd === etcd;
    const [entry, node] = [user.nodeOf(machine), nodes.get(id)];
    const hasVersion = machine.version === version && machine.installed === version;
    const images = Object.values(machine.config?.images ?? {});
    // Rollouts leave out a machine that is out of service and down.
    if (
      (machine.isSwitchedOff || machine.isHung) && user.outOfService.has(machine) &&
      entry?.phase === "running"
    ) {
      return [];
    }
    const problem = entry === undefined
      ? isMember && "is still in etcd" ||
        components !== undefined && !user.released.has(machine) && !machine.isScrapped &&
          "is not wiped"
      : entry.phase !== "running" && "has not left" ||
        ANNOTATION_REPLACE in entry.annotations && "is not replaced" ||
        !user.patches.areAppliedTo(machine) && "lacks the configuration" ||
        !hasVersion && "lacks the Talos version" ||
        !images.every((image) => image.endsWith(user.kubernetes.wanted)) &&
          "lacks the Kubernetes version" ||
        (machine.config?.authorities !== issuingCa ||
            machine.config?.talosTrust.trusts !== talosTrust?.issuer) && "is in a CA rotation" ||
        user.requestOf(machine) === Purpose.REBOOT && "has not finished its reboot" ||
        // A machine without power is an outage, and no operation.
        !machine.isDead && !machine.isSwitchedOff && (
            lacksAddresses(machine) && "lacks the addresses of its control planes" ||
            machine.isRefused && "is not admitted" ||
            (!components?.isHealthy || !machine.isReady) && "is not healthy" ||
            isControlPlane && !isMember && "is not in etcd" ||
            (isDrained(id)
              ? node?.pods.size && "is not drained"
              : node?.isCordoned && "is cordoned")
          );
    return problem ? `${id} ${problem}` : [];
  });
  if (unfinished.length > 0) return unfinished;
  // A restored server does not know the hooks that have run since its backup.
  const owesHook = hooks !== undefined && !backups.hasRestored &&
    !machines.some((each) => user.wantsDrained(each)) &&
    (hooks.hasNoout || hooks.silenced.size > 0);
  const misfits = [true, false].filter((set) => user.staying(set).length !== user.sizeOf(set));
  return [
    ...ledger.due.map((id) => `${id} was named for removal, and stays`),
    ...misfits.map((set) => `${setOf(set)} does not have its size`),
    ...machines.filter((each) => each.isProvided && !each.isDead && !user.nodeOf(each)).map((
      { id },
    ) => `${id} is not destroyed`),
    ...world.databases.alarms.keys().map((alarm) => `etcd has the alarm ${alarm}`),
    ...etcd.members.filter((member) =>
      member.isLearner || machines.every((each) => each.member !== member)
    ).map(({ hostname }) => `${hostname} is in etcd without a vote or a machine`),
    ...listResources(state, StagedUpgrade).filter(({ spec }) => !hasEnded(spec))
      .map(({ metadata }) => `staged upgrade ${metadata.id} has not ended`),
    ...listResources(state, SecretRotation).filter(({ spec }) => spec.phase)
      .map(() => "the CA rotation has not ended"),
    ...owesHook ? ["a hook is not undone"] : [],
    ...listResources(state, MachineSetSlots).flatMap((
      { spec },
    ) => [...spec.slots.map(({ machine }) => machine), ...spec.reboots])
      .map((machine) => `${machine} keeps its slot`),
    ...listResources(state, MachineDisruption).filter(({ metadata }) => !isDrained(metadata.id))
      .map(({ metadata }) => `${metadata.id} keeps its grant`),
  ];
}
