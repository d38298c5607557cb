// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster lock` and `unlock`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { findResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { REMOVED_BY_UNLOCK } from "../../../resources/cluster/adoption.ts";
import {
  ANNOTATION_ACCEPT_IMPORT_CHANGES,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY,
} from "../../../resources/labels.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { confirmDisruption, confirmWrite } from "../plan/ask.ts";
import { getCluster } from "./list.ts";

type Annotations = Readonly<Record<string, string>>;

function without(annotations: Annotations, names: readonly string[]): Annotations {
  return Object.fromEntries(Object.entries(annotations).filter(([name]) => !names.includes(name)));
}

/** Sets or removes the lock annotation. Unlocking also ends an import, and cancels a detach. */
export async function runClusterLock(
  name: string,
  isLocked: boolean,
  options: ConnectOptions & ConfirmOptions & { readonly acceptChanges?: boolean },
): Promise<void> {
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const annotate = (change: (annotations: Annotations) => Annotations): Promise<void> =>
      retryOnConflict(async () => {
        const stored = await findResource(state, Cluster, id);
        if (stored === undefined) throw new CodedError("notFound", `Cluster "${id}" was deleted`);
        const annotations = change(stored.metadata.annotations);
        if (sameRecord(annotations, stored.metadata.annotations)) return;
        await replaceResource(state, Cluster, stored, { spec: stored.spec, annotations });
      });
    const [stored, question] = [await findResource(state, Cluster, id), `Unlock cluster ${id}?`];
    if (options.acceptChanges) {
      const effects = ["The import changes running machines, and may reboot them."];
      await confirmDisruption(channel, { effects, question }, options);
    } else if (!isLocked && stored !== undefined) {
      const { spec, metadata: { labels, annotations } } = stored;
      const content = { spec, labels, annotations: without(annotations, REMOVED_BY_UNLOCK) };
      await confirmWrite(channel, Cluster, id, content, question, { ...options, liftsHold: true });
    }
    // The server refuses an unlock together with other changes.
    if (options.acceptChanges) {
      await annotate((stored) => ({ ...stored, [ANNOTATION_ACCEPT_IMPORT_CHANGES]: "" }));
    }
    // Locking again takes over a lock that a file set, so that another file cannot remove it.
    await annotate((stored) =>
      isLocked
        ? {
          [ANNOTATION_CLUSTER_LOCKED]: "",
          ...without(stored, [ANNOTATION_CLUSTER_LOCKED_BY_APPLY]),
        }
        : without(stored, REMOVED_BY_UNLOCK)
    ).catch(async (error) => {
      // The consent must not apply to a later unlock, whose changes may differ.
      if (options.acceptChanges) {
        await annotate((stored) => without(stored, [ANNOTATION_ACCEPT_IMPORT_CHANGES]));
      }
      throw error;
    });
    console.log(`cluster ${id} is ${isLocked ? "locked" : "unlocked"}`);
  });
}
