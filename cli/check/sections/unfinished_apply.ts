// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports what a run of `batuta apply` has left in the cluster. @module */

import { asText, asTree, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { tryList } from "../../../controllers/safety/presets/detection.ts";
import { CheckReason } from "../../../resources/reasons/check.ts";
import { APPLY_LEASE, CORDONED, LEASE_NOTES, UNVERIFIED } from "../apply_marks.ts";
import type { LiveCluster } from "../live_cluster.ts";
import { type CheckLine, lineOfReason, notChecked } from "../report.ts";

const NODE_MARKS = {
  [UNVERIFIED]: '"batuta apply" has changed the node, and has not seen it pass',
  [CORDONED]: '"batuta apply" has cordoned the node',
};

function annotationsOf(object: Tree | undefined): Tree {
  return asTree(valueAt(object, "metadata", "annotations"));
}

function nameOf(object: Tree): string {
  return asText(valueAt(object, "metadata", "name"));
}

function describeLease(lease: Tree | undefined): string | undefined {
  const [holder, notes] = [asText(valueAt(lease, "spec", "holderIdentity")), annotationsOf(lease)];
  const stop = asText(notes[LEASE_NOTES.stop]);
  if (stop !== "") return `a run of "batuta apply" has stopped: ${stop}`;
  if (holder !== "") return `a run of "batuta apply" is in progress, or was killed: ${holder}`;
  return LEASE_NOTES.files in notes ? 'a run of "batuta apply" has not finished' : undefined;
}

/** They are warnings, because the pull request that repairs a stop must pass its check. */
export async function reportUnfinishedApply(
  { list }: Pick<LiveCluster, "list">,
): Promise<CheckLine[]> {
  const lists = await Promise.all(
    [APPLY_LEASE.collection, "/api/v1/nodes"].map((path) => tryList(list, path)),
  );
  const [leases = [], nodes = []] = lists.map((each) => typeof each === "string" ? [] : each);
  const failure = lists.find((each) => typeof each === "string");
  const lineOf = (message: string) => lineOfReason("warning", CheckReason.ApplyUnfinished(message));
  const ofLease = describeLease(leases.find((each) => nameOf(each) === APPLY_LEASE.name));
  return [
    ...ofLease === undefined ? [] : [lineOf(ofLease)],
    ...Object.entries(NODE_MARKS).flatMap(([key, message]) => {
      const names = nodes.filter((node) => key in annotationsOf(node)).map(nameOf);
      return names.length === 0 ? [] : { ...lineOf(message), nodes: names };
    }),
    ...failure === undefined ? [] : [notChecked('an unfinished run of "batuta apply"', failure)],
  ];
}
