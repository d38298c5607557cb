// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies that change which machines a cluster has. @module */

import { whyNotFree } from "../../../controllers/clusters/allocation/candidates.ts";
import { type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, selectionOf } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  LABEL_AVAILABLE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  commandRemedy,
  type Loss,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { hasQuorumWithout } from "../fleet/quorum.ts";
import { hasCancelableRemoval, isConnected, type Row } from "../fleet/row.ts";
import { readerOf } from "../preview/context.ts";
import { MAX_COMMANDS, namesOf, type Situation } from "./situation.ts";
import { findSkipNote } from "../../../resources/maintenance/skips.ts";

/** The search for a free machine ends after this many. */
const MAX_CANDIDATES = 20;

/**
 * Replaces machines, or finishes their removals. While etcd is not known to work without a machine,
 * that machine may have the only copy, or the fault may be the server's own network.
 */
export async function replaceMachines(situation: Situation): Promise<Remedy[]> {
  const { reader, machines } = situation;
  const dispensable = machines.slice(0, MAX_COMMANDS).filter((one) =>
    hasQuorumWithout(reader, one)
  );
  const spares = dispensable.length === 0 ? [] : await listSpares(situation);
  return dispensable.flatMap((machine, at) => {
    const node = reader.peek(refOf(MachineSetNode, machine.id))?.metadata;
    if (node?.phase !== "running") return release(machine);
    // The wait of its machine set says what a requested replacement lacks.
    if (machine.flags & MachineFlag.REPLACING) return [];
    const isLocked = machine.flags & MachineFlag.LOCKED && findSkipNote(node) === undefined;
    if (isLocked) return unlock(machine);
    if (isSuccessor(situation, node)) return remove(machine);
    if (LABEL_FROM_CLASS in node.labels) return replace(machine, undefined);
    if (spares[at] !== undefined) return replace(machine, spares[at]);
    const description = `Boot a new machine from the boot media, to replace ${
      namesOf(machine)
    } next.`;
    return [manualRemedy(description, "addMachine", lossOf(machine), [machine]), remove(machine)];
  });
}

/** A machine that is still replacing another one cannot be replaced itself. */
function isSuccessor({ reader }: Situation, { annotations }: Metadata): boolean {
  const old = reader.peek(refOf(MachineSetNode, annotations[ANNOTATION_REPLACES] ?? ""))?.metadata;
  return old?.phase === "running" && ANNOTATION_REPLACE in old.annotations;
}

export async function listSpares({ reader }: Situation): Promise<Row[]> {
  const spares: Row[] = [];
  const available = reader.snapshot(MachineStatus, selectionOf({ [LABEL_AVAILABLE]: "" }));
  for (const { metadata: { id } } of available.slice(0, MAX_CANDIDATES)) {
    const [status, machine] = [peekResource(reader, MachineStatus, id), reader.findMachine(id)];
    if (status === undefined || machine === undefined) continue;
    if (await whyNotFree(status, {}, readerOf(reader)) === undefined) spares.push(machine);
    if (spares.length === MAX_COMMANDS) break;
  }
  return spares;
}

function lossOf(machine: Row, spare?: Row): Loss {
  const ofSpare = spare ? `, and the content of the install disk of ${namesOf(spare)}` : "";
  const keys = isConnected(machine)
    ? ""
    : "; the old disk keeps the cluster's keys until you wipe it";
  return { loss: "disk", loses: `the local volumes of ${namesOf(machine)}${ofSpare}${keys}` };
}

function replace(machine: Row, spare: Row | undefined): Remedy {
  const successor = spare ? `the free machine ${namesOf(spare)}` : "a machine of its class";
  const flags = [
    ...spare ? ["--with", spare.id] : [],
    ...isConnected(machine) ? [] : ["--release"],
  ];
  return commandRemedy(
    `Replace ${namesOf(machine)} with ${successor}.`,
    ["machine", "replace", machine.id, ...flags],
    lossOf(machine, spare),
    spare ? [machine, spare] : [machine],
  );
}

/** A replacement ends a skip, but refuses any other lock. */
function unlock(machine: Row): Remedy {
  const loss: Loss = { loss: "protection", loses: "the machine's lock" };
  return commandRemedy(
    `Unlock ${namesOf(machine)}, to replace it next.`,
    ["rollout", "resume", machine.id],
    loss,
    [machine],
  );
}

function remove(machine: Row): Remedy {
  const args = ["machine", "wipe", machine.id, ...isConnected(machine) ? [] : ["--no-wait"]];
  return commandRemedy(`Remove ${namesOf(machine)} from its cluster.`, args, lossOf(machine), [
    machine,
  ]);
}

function release(machine: Row): Remedy {
  const description = `Force the removal of ${namesOf(machine)}, without a drain or health checks.`;
  return commandRemedy(description, ["machine", "release", machine.id], lossOf(machine), [machine]);
}

/** Forces the removal of those machines that are leaving already. */
export async function releaseLeaving(situation: Situation): Promise<Remedy[]> {
  const machines = situation.machines.filter(({ id }) =>
    situation.reader.peek(refOf(MachineSetNode, id))?.metadata.phase === "tearingDown"
  );
  // The etcd of a cluster that is being deleted needs no quorum.
  if (situation.reader.peek(refOf(Cluster, situation.cluster))?.metadata.phase === "tearingDown") {
    return machines.slice(0, MAX_COMMANDS).map(release);
  }
  return await replaceMachines({ ...situation, machines });
}

/** Keeps the machines whose removal has taken no irreversible step. */
export function cancelRemovals({ machines }: Situation): Remedy[] {
  return machines.filter((one) => hasCancelableRemoval(one) && isConnected(one)).slice(
    0,
    MAX_COMMANDS,
  ).map((
    machine,
  ) =>
    commandRemedy(
      `Keep ${namesOf(machine)} in its cluster.`,
      ["machine", "wipe", machine.id, "--cancel"],
      { loss: "change", loses: "the removal" },
      [machine],
    )
  );
}

/** Keeps the machines that still wait for their successors. */
export function cancelReplacements({ machines }: Situation): Remedy[] {
  return machines.filter((one) => one.flags & MachineFlag.REPLACING && !hasCancelableRemoval(one))
    .filter(isConnected).slice(0, MAX_COMMANDS).map((machine) =>
      commandRemedy(
        `Cancel the replacement of ${namesOf(machine)}.`,
        ["machine", "replace", machine.id, "--cancel"],
        { loss: "change", loses: "the replacement" },
        [machine],
      )
    );
}

/** Raises the size of a machine set to the number of its machines. */
export function keepSurplus({ reader, ref, cluster }: Situation): Remedy[] {
  const nodes = listResources(reader, MachineSetNode, { [LABEL_MACHINE_SET]: ref.id })
    .filter(({ metadata }) => metadata.phase === "running");
  if (nodes[0] === undefined) return [];
  const flags = LABEL_CONTROL_PLANE_ROLE in nodes[0].metadata.labels
    ? ["--control-planes"]
    : ["--set", ref.id, "--workers"];
  return [commandRemedy(
    `Keep all ${nodes.length} machines. You can scale down again afterwards.`,
    ["cluster", "scale", cluster, ...flags, String(nodes.length)],
    { loss: "change", loses: "the smaller size" },
  )];
}

/** With two control planes, etcd has no quorum while either is upgraded. */
export async function addThirdControlPlane(situation: Situation): Promise<Remedy[]> {
  const { reader, cluster } = situation;
  const nodes = listResources(reader, MachineSetNode, {
    [LABEL_CLUSTER]: cluster,
    [LABEL_CONTROL_PLANE_ROLE]: "",
  })
    .filter(({ metadata }) => metadata.phase === "running");
  if (nodes.length !== 2) return [];
  const hasClass = nodes.some(({ metadata }) => LABEL_FROM_CLASS in metadata.labels);
  if (!hasClass && (await listSpares(situation)).length === 0) {
    const description =
      "Boot a new machine from the boot media, to add a third control plane next.";
    return [manualRemedy(description, "addMachine", NO_LOSS)];
  }
  return [commandRemedy(
    "Add a third control plane.",
    ["cluster", "scale", cluster, "--control-planes", "3"],
    { loss: "disk", loses: "the content of the install disk that the plan names" },
  )];
}
