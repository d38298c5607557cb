// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The invariants of progress. Once the faults have stopped, the user only follows the remedies of
 * `explain`, and everything that was asked for must then happen.
 *
 * @module
 */

import { listResources } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { UNHEALTHY } from "../world/versions.ts";
import type { Machine } from "../world/machine.ts";
import type { Site } from "./site.ts";
import { setOf } from "../world/world.ts";

/** The machines that are broken by a change that the user has taken back. */
export function listUnreverted({ world, user }: Site): Machine[] {
  if (user.patches.hasMistake || user.hasBadVersion) return [];
  return world.machines.filter((machine) =>
    !machine.isDead && user.isStaying(machine) && machine.components?.isHealthy === false &&
    (machine.version === UNHEALTHY || machine.config?.text.includes("no-such-flag"))
  );
}

/** What has been asked for and has not happened. */
export function listUnfinished({ world, user, ledger }: Site): string[] {
  const { machines, etcd, nodes, state } = world;
  const { version } = user;
  const addresses = String(user.staying(true).map(({ address }) => address).sort());
  const lacksAddresses = ({ isControlPlane, config }: Machine): boolean =>
    world.profile.hasAddressList && !isControlPlane &&
    String(config?.hostEntries.toSorted()) !== addresses;
  const isDrained = (id: string): boolean =>
    machines.some((each) => each.id === id && user.wantsDrained(each));
  const unfinished = machines.flatMap((machine) => {
    const { id, components, isControlPlane, isMember } = machine;
    const [entry, node] = [user.nodeOf(machine), nodes.get(id)];
    const problem = entry === undefined
      ? isMember && "is still in etcd" ||
        components !== undefined && !user.released.has(machine) && !machine.isScrapped &&
          "is not wiped"
      : entry.phase !== "running" && "has not left" ||
        (machine.isDead || ANNOTATION_REPLACE in entry.annotations) && "is not replaced" ||
        !user.patches.areAppliedTo(machine) && "lacks the configuration" ||
        lacksAddresses(machine) && "lacks the addresses of its control planes" ||
        machine.isRefused && "is not admitted" ||
        (machine.version !== version || machine.installed !== version) && "lacks the version" ||
        (!components?.isHealthy || !machine.isReady) && "is not healthy" ||
        isControlPlane && !isMember && "is not in etcd" ||
        user.requestOf(machine) === Purpose.REBOOT && "has not finished its reboot" ||
        (isDrained(id) ? node?.pods.size && "is not drained" : node?.isCordoned && "is cordoned");
    return problem ? `${id} ${problem}` : [];
  });
  if (unfinished.length > 0) return unfinished;
  const misfits = [true, false].filter((set) => user.staying(set).length !== user.sizeOf(set));
  return [
    ...ledger.due.map((id) => `${id} was named for removal, and stays`),
    ...misfits.map((set) => `${setOf(set)} does not have its size`),
    ...machines.filter((each) => each.isProvided && !each.isDead && !user.nodeOf(each)).map((
      { id },
    ) => `${id} is not destroyed`),
    ...world.databases.alarms.keys().map((alarm) => `etcd has the alarm ${alarm}`),
    ...etcd.takesMember ? [] : ["etcd has a member that does not vote"],
    ...listResources(state, MachineSetSlots).flatMap((
      { spec },
    ) => [...spec.slots.map(({ machine }) => machine), ...spec.reboots])
      .map((machine) => `${machine} keeps its slot`),
    ...listResources(state, MachineDisruption).filter(({ metadata }) => !isDrained(metadata.id))
      .map(({ metadata }) => `${metadata.id} keeps its grant`),
  ];
}
