// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a member that has booted into maintenance mode. @module */

import { ctl } from "../../../lib/base/shell.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { DiskContent_Kind as Content } from "../../../proto/gen/batuta/disk_pb.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_FROM_CLASS } from "../../../resources/labels.ts";
import { identifyDisks } from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import type { DeclaredRemedy } from "../../../resources/reasons/advice.ts";
import { manualRemedy, NO_LOSS, type Remedy } from "../../../resources/reasons/remedy.ts";
import { hasQuorumWithout } from "../fleet/quorum.ts";
import type { Row } from "../fleet/row.ts";
import { describeOwnedRemoval } from "./owner.ts";
import { MAX_COMMANDS, namesOf, type Situation } from "./situation.ts";

type Disks = NonNullable<Resource<typeof MachineStatus>["spec"]["hardware"]>["blockdevices"];

/** An empty data disk proves nothing while the former system disk is unknown, or has its content. */
export function isSystemDiskReplaced(disks: Disks, formerId: string): boolean {
  const former = identifyDisks(disks).find(({ id }) => id === formerId);
  if (former !== undefined) return former.content?.kind === Content.EMPTY;
  return formerId !== "" &&
    disks.some(({ content, cdrom, readonly }) =>
      content?.kind === Content.EMPTY && !cdrom && !readonly
    );
}

/** Talos has found no configuration on its system disk, or has an empty disk in its place. */
function isWiped({ reader }: Situation, { id }: Row): boolean {
  const disks = peekResource(reader, MachineStatus, id)?.spec.hardware?.blockdevices ?? [];
  const formerId = peekResource(reader, MachineInstallDiskStatus, id)?.spec.systemDiskId ?? "";
  return disks.some(({ systemDisk }) => systemDisk) || isSystemDiskReplaced(disks, formerId);
}

/** Leaves out the machines whose disks have nothing to boot. */
export function bootFromDisk(situation: Situation, { description }: DeclaredRemedy): Remedy[] {
  const others = situation.machines.filter((machine) => !isWiped(situation, machine));
  if (situation.machines.length > 0 && others.length === 0) return [];
  return [manualRemedy(description, "bootFromDisk", NO_LOSS, others)];
}

/** Installs the same machine again. A machine class chooses its machines itself. */
export function reinstall(situation: Situation): Remedy[] {
  const { reader, cluster, machines } = situation;
  return machines.slice(0, MAX_COMMANDS).filter((machine) => {
    const node = reader.peek(refOf(MachineSetNode, machine.id))?.metadata;
    return node?.phase === "running" && !(LABEL_FROM_CLASS in node.labels) &&
      !(machine.flags & (MachineFlag.REPLACING | MachineFlag.LOCKED)) &&
      isWiped(situation, machine) && hasQuorumWithout(reader, machine);
  }).map((machine) => {
    const { id, set } = machine;
    const name = namesOf(machine);
    const remove = ctl("machine", "wipe", id);
    const add = ctl("cluster", "scale", cluster, "--set", set, "--add", id);
    const edit = describeOwnedRemoval(reader, reader.findOwner(cluster), [id]);
    const steps = edit
      ? `. ${edit} Approve that commit, and list the machine again when it has left`
      : `: \`${remove}\`, then \`${add}\``;
    const description = `Install ${name} again, because no disk has its configuration${steps}. ` +
      `If its system disk is only disconnected, reconnect that instead.`;
    const loses =
      `the local volumes of ${name}, and the content of the install disk that the plan names`;
    return manualRemedy(description, "manual", { loss: "disk", loses }, [machine]);
  });
}
