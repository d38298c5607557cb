// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl edit`: opens a resource in the user's editor and applies the result.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { editText } from "../editor.ts";
import { type ConsentOptions, losesData, obtainConsent } from "../plan/consent.ts";
import {
  applyChange,
  applyChanges,
  canForce,
  hasChanges,
  lacksChangeSets,
  planChanges,
  refusalOf,
} from "../plan/change_set.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { applyDraft, type Outcome } from "./apply.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { findReadOnlyChanges, readDocuments } from "../../../resources/text/document.ts";
import { resolveResources } from "./type_names.ts";
import { yamlDocument } from "../../../resources/text/print.ts";
import { subjectsOf } from "../rollout/subjects.ts";
import { type DryRunOptions, planDryRun } from "../plan/dry_run.ts";

/** After a plain write of a size, the server would choose the leaving machines again. */
async function writeEdit(
  state: State,
  channel: Channel,
  draft: ResourceDraft,
  stored: RawResource,
  options: ConsentOptions,
): Promise<Outcome> {
  const { version } = stored.metadata;
  const changes = [applyChange({ ...draft, metadata: { ...draft.metadata, version } })];
  const plan = await planChanges(channel, changes).catch((error) => {
    if (!lacksChangeSets(error)) throw error;
  });
  if (plan) {
    if (!canForce(plan)) throw refusalOf(plan);
    await obtainConsent(plan, { question: "Apply the edit?", approved: new Set() }, options);
  }
  if (!plan || !losesData(plan) && draft.metadata.type !== MachineSet.type) {
    return await applyDraft(state, draft, { expected: stored });
  }
  const { fingerprint } = plan;
  await applyChanges(channel, changes, { yes: options.yes, force: !losesData(plan), fingerprint });
  return hasChanges(plan) ? "updated" : "unchanged";
}

/** Edits one resource; if the edit is refused, the error names the file that keeps it. */
export async function runEdit(
  word: string,
  name: string,
  options: ConnectOptions & ConsentOptions & DryRunOptions & { readonly namespace?: string },
): Promise<void> {
  await withState(options, async (state, channel) => {
    const { type, namespace, ids: [id = name] } = await resolveResources(
      state,
      word,
      [name],
      options.namespace,
    );
    const kind = { namespace, type };
    const stored = await state.get({ ...kind, id });
    const before = yamlDocument(stored);
    subjectsOf(state).addResource(stored.metadata);
    await editText(before, async (after, path) => {
      const [draft, ...more] = readDocuments(after, path);
      if (draft === undefined || more.length > 0) {
        throw new CodedError(
          "invalidArgument",
          "the edited file must contain exactly one resource",
        );
      }
      const { metadata } = draft;
      if (
        metadata.type !== type || metadata.id !== id ||
        metadata.namespace !== stored.metadata.namespace
      ) {
        throw new CodedError(
          "invalidArgument",
          "a resource's namespace, type and ID cannot be edited",
        );
      }
      const fixed = findReadOnlyChanges(before, after).map((key) => `metadata.${key}`);
      if (fixed.length > 0) {
        throw new CodedError(
          "invalidArgument",
          `${
            fixed.join(", ")
          } cannot be edited, because the server manages it. If a deletion is stuck, run ` +
            `"${sh`batuta ctl explain ${word} ${id}`}"`,
        );
      }
      if (options.dryRun) {
        return await planDryRun(channel, [applyChange(draft)], `apply the edit of ${type}/${id}`);
      }
      const outcome = await writeEdit(state, channel, draft, stored, options);
      console.log(`${type}/${id} ${outcome}`);
    });
  });
}
