// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl provider delete`. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { sh } from "../../../lib/base/shell.ts";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { selectionOf } from "../../../lib/cosi/typed.ts";
import { ANNOTATION_ABANDONED, LABEL_INFRA_PROVIDER_ID } from "../../../resources/labels.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { requireProvider } from "./status.ts";
import { readTimeout } from "../usage.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { type DryRunOptions, planDryRun, printDryRun } from "../plan/dry_run.ts";
import { deleteChange } from "../plan/change_set.ts";
import { deletionGoal } from "../deletion.ts";
import { waitFor } from "../wait.ts";

interface RemoveOptions extends ConnectOptions, ConfirmOptions, DryRunOptions {
  readonly request?: string;
  readonly force?: boolean;
  readonly timeout: string;
}

/** Removes a provider, or one request of it. */
export async function runProviderRemove(id: string, options: RemoveOptions): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  const { request, force = false } = options;
  await withState(options, async (state, channel) => {
    await requireProvider(state, id);
    const chosen =
      (await state.list(MachineRequest, selectionOf({ [LABEL_INFRA_PROVIDER_ID]: id })))
        .map(({ metadata }) => metadata)
        .filter((each) =>
          request === undefined ? force && each.phase === "tearingDown" : each.id === request
        );
    if (request !== undefined && chosen.length === 0) {
      throw new CodedError(
        "notFound",
        `Cannot find machine request "${request}": see "${sh`batuta ctl provider status ${id}`}"`,
      );
    }
    const effects = chosen.map((each) =>
      force
        ? `Abandons request ${each.id}; its machine may keep running.`
        : `Removes the machine of request ${each.id} from its cluster and destroys it.`
    );
    if (options.dryRun) {
      // A plan cannot delete a request, because a controller owns it.
      if (chosen.length > 0) {
        return printDryRun(
          request === undefined ? `remove provider "${id}"` : `remove request "${request}"`,
          effects,
        );
      }
      return await planDryRun(
        channel,
        [deleteChange(refOf(InfraProvider, id))],
        `remove provider "${id}"`,
      );
    }
    await confirm({
      effects,
      question: request === undefined ? `Remove provider "${id}"?` : `Remove request "${request}"?`,
    }, options);
    for (const each of chosen) {
      await state.teardown(each, { owner: each.owner });
      if (!force) continue;
      console.log(
        `the machine of request ${
          oneLine(each.id)
        } may still exist; check for it in your infrastructure`,
      );
      await abandon(state, each);
    }
    for (const each of chosen) {
      await waitFor(state, deletionGoal(each, untilMs));
      console.log(`machinerequest ${oneLine(each.id)} is removed`);
    }
    if (request !== undefined) return;
    const { metadata } = await state.get(refOf(InfraProvider, id));
    await state.teardown(metadata);
    await waitFor(state, deletionGoal(metadata, untilMs));
    console.log(`infraprovider ${oneLine(id)} is removed`);
  });
}

async function abandon(state: State, ref: Ref): Promise<void> {
  await retryOnConflict(async () => {
    const { metadata, protoSpec } = await state.get(ref);
    const annotations = { ...metadata.annotations, [ANNOTATION_ABANDONED]: "" };
    await state.update({ metadata: { ...metadata, annotations }, protoSpec, yamlSpec: "" }, {
      owner: metadata.owner,
      expectedPhase: "tearingDown",
    });
  }, 10).catch((error) => {
    if (codeOf(error) !== "notFound") throw error;
  });
}
