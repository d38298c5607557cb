// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster lock` and `unlock`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { draftOf, findResource, replaceResource } from "../../../lib/cosi/typed.ts";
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
import { getCluster, readCluster } from "./list.ts";
import { type DryRunOptions, planDryRun, printDryRun } from "../plan/dry_run.ts";
import { applyChange } from "../plan/change_set.ts";
import { type Channel } from "../../../lib/rpc/channel.ts";
import { type Resource } from "../../../lib/cosi/resource.ts";
import { lockNoteOf } from "../../../resources/maintenance/skips.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { CURRENT_USER_ID, CurrentUser } from "../../../resources/auth/current_user.ts";

type Annotations = Readonly<Record<string, string>>;

function without(annotations: Annotations, names: readonly string[]): Annotations {
  return Object.fromEntries(Object.entries(annotations).filter(([name]) => !names.includes(name)));
}

const IMPORT_EFFECT = "The import changes running machines, and may reboot them.";

/** Locking again takes over a lock that a file set, so that another file cannot remove it. */
function withLock(annotations: Annotations, isLocked: boolean, note = ""): Annotations {
  return isLocked
    ? {
      [ANNOTATION_CLUSTER_LOCKED]: "",
      ...without(annotations, [ANNOTATION_CLUSTER_LOCKED_BY_APPLY]),
      ...note !== "" && { [ANNOTATION_CLUSTER_LOCKED]: note },
    }
    : without(annotations, REMOVED_BY_UNLOCK);
}

async function previewLock(
  channel: Channel,
  { metadata, spec }: Resource<typeof Cluster>,
  isLocked: boolean,
  { acceptChanges }: { readonly acceptChanges?: boolean },
): Promise<void> {
  const action = `${isLocked ? "lock" : "unlock"} cluster ${metadata.id}`;
  // The consent and the unlock are two writes of one resource, which a plan cannot express.
  if (acceptChanges) {
    return printDryRun(action, [
      IMPORT_EFFECT,
      '"batuta ctl machine diff" shows the change of a machine.',
    ]);
  }
  const annotations = withLock(metadata.annotations, isLocked);
  await planDryRun(
    channel,
    [applyChange(draftOf(Cluster, metadata, { spec, annotations }))],
    action,
  );
}

/** Sets or removes the lock annotation. Unlocking also ends an import, and cancels a detach. */
export async function runClusterLock(
  name: string,
  isLocked: boolean,
  options: ConnectOptions & ConfirmOptions & DryRunOptions & {
    readonly acceptChanges?: boolean;
    readonly reason?: string;
  },
): Promise<void> {
  const reason = oneLine(options.reason?.trim() ?? "");
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    if (options.dryRun) {
      return await previewLock(channel, await readCluster(state, id), isLocked, options);
    }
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
      const effects = [IMPORT_EFFECT];
      await confirmDisruption({ effects, question }, options);
    } else if (!isLocked && stored !== undefined) {
      const { spec, metadata: { labels, annotations } } = stored;
      const content = { spec, labels, annotations: without(annotations, REMOVED_BY_UNLOCK) };
      await confirmWrite(channel, Cluster, id, content, question, { ...options, liftsHold: true });
    }
    // The server refuses an unlock together with other changes.
    if (options.acceptChanges) {
      await annotate((stored) => ({ ...stored, [ANNOTATION_ACCEPT_IMPORT_CHANGES]: "" }));
    }
    const user = isLocked
      ? (await findResource(state, CurrentUser, CURRENT_USER_ID))?.spec
      : undefined;
    // Locking again without a reason keeps the first author.
    const keepsNote = reason === "" &&
      Boolean(stored?.metadata.annotations[ANNOTATION_CLUSTER_LOCKED]);
    const note = keepsNote ? "" : lockNoteOf(user?.userId ? nameOf(user.identity) : "", reason);
    await annotate((stored) => withLock(stored, isLocked, note)).catch(async (error) => {
      // The consent must not apply to a later unlock, whose changes may differ.
      if (options.acceptChanges) {
        await annotate((stored) => without(stored, [ANNOTATION_ACCEPT_IMPORT_CHANGES]));
      }
      throw error;
    });
    console.log(`cluster ${id} is ${isLocked ? "locked" : "unlocked"}`);
  });
}
