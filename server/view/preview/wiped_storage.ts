// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the PersistentVolumes and the data disks of the machines that a plan wipes. @module */

import { isRequestFor } from "../../../controllers/safety/guards/pending_operations.ts";
import { describePinnedVolumes } from "../../../controllers/shared/pinned_volumes.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { NodeForceDestroyRequest } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { describeDisk, identifyDisks } from "../../../resources/machine/disks.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { changesToTypes, type Effect, type PreviewContext, readerOf } from "./context.ts";
import { REJOIN_FAULT } from "../../../controllers/lifecycle/removal/rejoin_guard.ts";

/** Describes the disks, besides the system disk, that a static provider wipes. */
export function describeProviderDisks(state: StateView, id: string): string[] {
  const status = peekResource(state, MachineStatus, id);
  if (status === undefined || !(LABEL_STATIC_MACHINE in status.metadata.labels)) return [];
  const devices = (status.spec.hardware?.blockdevices ?? [])
    .filter((disk) => !disk.systemDisk && !disk.readonly && !disk.cdrom);
  return identifyDisks(devices).map(describeDisk);
}

/** Warns if a machine, such as an adopted one, joins only by the configuration that its wipe erases. */
export async function describeLostConnection(state: StateView, id: string): Promise<string[]> {
  const status = peekResource(state, MachineStatus, id);
  if (status === undefined || state.peek(refOf(NodeForceDestroyRequest, id))) return [];
  if (await REJOIN_FAULT.read(status, readerOf(state)) === "lost") {
    return [
      "its kernel arguments lack the join CA, so its wipe will be held; upgrade Talos first, which " +
      'adds the CA, or go on with "batuta ctl machine release MACHINE" and boot it from installation media',
    ];
  }
  const { metadata: { labels }, spec: { kernelCmdline, platformMetadata } } = status;
  // Other platforms load their user data again.
  const mayReturn = kernelCmdline === "" || (platformMetadata?.platform || "metal") !== "metal" ||
    /(?:^|\s)(?:siderolink\.api=|talos\.config=(?!none\b))/.test(kernelCmdline);
  return mayReturn || LABEL_MACHINE_REQUEST_SET in labels || LABEL_STATIC_MACHINE in labels ? [] : [
    "its kernel arguments lack this server's address, so its removal may wait after the reset " +
    'until you boot it from installation media or run "batuta ctl machine release MACHINE"',
  ];
}

/** Describes the disks that the machine's DisruptionRequest adds to its removal. */
function describeRequestedDisks({ before, after }: PreviewContext, id: string): string[] {
  const [member, request] = [
    peekResource(before, ClusterMachine, id),
    peekResource(after, DisruptionRequest, id),
  ];
  if (!member || !request || before.peek(request.metadata) && !isRequestFor(member, request)) {
    return [];
  }
  const devices = peekResource(before, MachineStatus, id)?.spec.hardware?.blockdevices ?? [];
  return request.spec.dataDisks.map(({ id, path, serial, size }) => {
    const identified = identifyDisks(devices).find((disk) => disk.id === id);
    if (identified) return describeDisk(identified);
    const found = devices.find((disk) =>
      disk.devPath === path && (disk.wwid || disk.serial) === serial
    );
    return describeDisk({ model: "", ...found, path, size });
  });
}

/** The warnings for the machines of the effects that lose data. */
export async function predictWipedStorage(
  context: PreviewContext,
  effects: readonly Effect[],
): Promise<Effect[]> {
  const { before, kubernetes, filteredView } = context;
  const wiped = new Set([
    ...effects.flatMap(({ weight, machines = [] }) => weight === Weight.DATA_LOSS ? machines : []),
    ...changesToTypes(context, DisruptionRequest).map(({ ref }) => ref.id).filter((id) =>
      describeRequestedDisks(context, id).length > 0
    ),
  ]);
  const byCluster = Map.groupBy(
    wiped.values().filter((id) => filteredView.look(refOf(MachineStatus, id)) !== "hidden"),
    (id) => before.peek(refOf(ClusterMachine, id))?.metadata.labels[LABEL_CLUSTER],
  );
  const predicted = await Promise.all([...byCluster].map(async ([cluster, ids]) => {
    const ref = cluster ? refOf(Cluster, cluster) : refOf(MachineStatus, ids[0] ?? "");
    const disks = ids.flatMap((id) => {
      const names = new Set([
        ...describeProviderDisks(before, id),
        ...describeRequestedDisks(context, id),
      ]);
      return names.size === 0
        ? []
        : [[id, `The wipe also erases ${[...names].join("; ")}`] as const];
    });
    const volumes = cluster && kubernetes
      ? await describePinnedVolumes(kubernetes, cluster, ids, readerOf(before))
      : [];
    const waits = (await Promise.all(ids.map(async (id) =>
      (await describeLostConnection(context.after, id))
        .map((text) =>
          [id, `A wiped machine may not rejoin: ${text}`] as const
        )
    ))).flat();
    return [...Map.groupBy([...disks, ...volumes, ...cluster ? waits : []], ([, text]) => text)]
      .map(([text, all]) => ({ ref, text: `${text}.`, machines: all.map(([id]) => id) }));
  }));
  return predicted.flat();
}
