// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns a command that the manager of a cluster would undo into the edit to make there. @module */

import { type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_SCALED_DOWN,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { findSkipNote } from "../../../resources/maintenance/skips.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { approveCommit } from "./held_commits.ts";
import { listSpares } from "./membership.ts";
import { type ClusterOwner, describeEdit, Edit } from "./owner.ts";
import type { Situation } from "./situation.ts";

/** What a command would be in the cluster's template. */
interface TemplateEdit {
  readonly text: string;
  /** The held commit has this edit already. */
  readonly isCommitted?: boolean | undefined;
  /** The command is refused even while the source applies nothing. */
  readonly isOnlyWay?: boolean;
  /** The command ends the skip of the machine, for which a commit would be refused. */
  readonly isSkipped?: boolean;
}

function valueOf(args: readonly string[], flag: string): string | undefined {
  return args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined;
}

function editMember(
  { reader }: Situation,
  { held }: ClusterOwner,
  args: readonly string[],
): TemplateEdit | undefined {
  const [, verb, id = ""] = args;
  const node = reader.peek(refOf(MachineSetNode, id))?.metadata;
  const set = peekResource(reader, MachineSet, node?.labels[LABEL_MACHINE_SET] ?? "");
  if (node === undefined || set === undefined) return undefined;
  if (verb === "wipe" && args.includes("--cancel")) {
    if (!allocationOf(set)) return { text: Edit.add(id, set.metadata.id) };
    if (!(ANNOTATION_SCALED_DOWN in node.annotations)) return undefined;
    return { text: Edit.resize(set.metadata.id, sizeOf(set) + 1) };
  }
  // No template lists the machines of a class, or one that was added by hand.
  if (allocationOf(set) || managerOf(node) === undefined) return undefined;
  const isCommitted = held?.wipedMachines.includes(id);
  const isSkipped = findSkipNote(node) !== undefined;
  if (verb === "wipe") return { text: Edit.remove(id), isCommitted };
  const successor = verb === "replace" && valueOf(args, "--with");
  return successor ? { text: Edit.replace(id, successor), isCommitted, isSkipped } : undefined;
}

async function editSize(
  situation: Situation,
  args: readonly string[],
): Promise<TemplateEdit | undefined> {
  const labels = { [LABEL_CLUSTER]: situation.cluster };
  const set = listResources(situation.reader, MachineSet, labels).find(({ metadata }) =>
    args.includes("--set")
      ? metadata.id === valueOf(args, "--set")
      : LABEL_CONTROL_PLANE_ROLE in metadata.labels
  );
  if (set === undefined) return undefined;
  if (allocationOf(set)) return { text: Edit.resize(set.metadata.id, args.at(-1) ?? "") };
  const [spare] = await listSpares(situation);
  return spare && { text: Edit.add(spare.id, set.metadata.id) };
}

function editVersion(
  { reverted }: ClusterOwner,
  args: readonly string[],
): TemplateEdit | undefined {
  return (["talos", "kubernetes"] as const).flatMap((field) => {
    const version = valueOf(args, `--${field}`);
    const isCommitted = Boolean(reverted?.[field]);
    return version ? { text: Edit.version(field, version), isCommitted, isOnlyWay: true } : [];
  }).at(0);
}

/** A sync keeps the locks and settings that its template does not have. */
function editAnnotation(
  { reader, cluster }: Situation,
  { type, id }: Pick<Metadata, "type" | "id">,
  key: string,
  text: string,
): TemplateEdit | undefined {
  const entries = peekResource(reader, ClusterTemplateRecord, cluster)?.spec.entries ?? [];
  const own = entries.find((each) => each.type === type && each.id === id);
  return own?.annotations.includes(key) ? { text } : undefined;
}

async function editOf(
  situation: Situation,
  owner: ClusterOwner,
  args: readonly string[],
): Promise<TemplateEdit | undefined> {
  const [noun, verb, id = "", flag, value] = args;
  if (noun === "machine") return editMember(situation, owner, args);
  switch (`${noun} ${verb}`) {
    case "cluster scale":
      return await editSize(situation, args);
    case "cluster upgrade":
      return editVersion(owner, args);
    case "cluster set": {
      const { key = "" } =
        Object.values(SETTINGS).find((each) =>
          "flag" in each && each.flag.split(" ")[0] === flag
        ) ?? {};
      const text = `set the cluster's annotation ${key} to "${value}"`;
      return editAnnotation(situation, refOf(Cluster, id), key, text);
    }
    case "cluster unlock":
      return editAnnotation(
        situation,
        refOf(Cluster, id),
        ANNOTATION_CLUSTER_LOCKED,
        "remove the cluster's lock",
      );
    case "rollout resume":
      return editAnnotation(
        situation,
        refOf(MachineSetNode, id),
        ANNOTATION_MACHINE_LOCKED,
        `remove the lock of ${id}`,
      );
  }
}

/** Keeps the losses. An edit that a held commit has already becomes the approval of that commit. */
export async function forOwner(
  situation: Situation,
  remedies: readonly Remedy[],
): Promise<Remedy[]> {
  const owner = situation.reader.findOwner(situation.cluster);
  if (owner === undefined) return [...remedies];
  return (await Array.fromAsync(remedies, async (remedy): Promise<Remedy | Remedy[]> => {
    const edit = await editOf(situation, owner, remedy.args);
    if (edit === undefined) return remedy;
    const approvals = edit.isCommitted ? approveCommit(situation) : [];
    if (approvals.length > 0) return approvals;
    const description = `${remedy.description} ${describeEdit(owner, edit.text)}`;
    if (edit.isSkipped || !owner.isApplying && !edit.isOnlyWay) {
      const cause = edit.isSkipped
        ? "No commit removes a skipped machine"
        : "No commit is applied now";
      return { ...remedy, description: `${description} ${cause}, so first run this.` };
    }
    const isReturn = edit.isOnlyWay && remedy.loss === "change";
    const action = isReturn ? "revertCommit" : "commitEdit";
    return { ...remedy, action, description, args: [], command: "" };
  })).flat();
}
