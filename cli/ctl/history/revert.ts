// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl revert`: undoes a change by writing the previous content of its resource. @module */

import { CodedError } from "../../../base/errors.ts";
import { findRaw, newMetadata } from "../../../cosi/typed.ts";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { annotationsBefore } from "../../../resources/system/revert.ts";
import { createClient } from "../../../rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { withState } from "../connect.ts";
import { readHostNames } from "../machine/name.ts";
import { applyChange, deleteChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { resolveType, shortNameOf } from "../resource/type_names.ts";
import { revertSecretChange } from "../secret/write.ts";
import { diffOf, readChangeNumber, resolveFilter, shownIdOf } from "./history.ts";

/** Reverts a change, or the latest change of a resource. */
export async function runRevert(
  word: string,
  id: string | undefined,
  options: ReviewOptions,
): Promise<void> {
  const given = readChangeNumber(word, id);
  if (given === undefined && !id) {
    throw usageError(
      `pass the number of a change from "batuta ctl history", or a type and an ID: got "${word}"`,
    );
  }
  await withState(options, async (state, channel) => {
    const history = createClient(HistoryService, channel);
    const findLatest = async (filter: { type: string; id: string }) =>
      (await history.listChanges({ type: filter.type, id: filter.id, limit: 1 })).changes[0]
        ?.number;
    const number = given ?? await findLatest(await resolveFilter(state, word, id));
    if (number === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot revert ${word} "${id}": the history has no change of it`,
      );
    }
    const change = await history.readChange({ number });
    if (change.type === ConfigSecret.type) {
      return await revertSecretChange(channel, change, options);
    }
    const { before, after } = change;
    if (before === undefined && after === undefined) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot revert change ${number}: the resource was too large to store in the history`,
      );
    }
    const blank = newMetadata(await resolveType(state, change.type), change.id);
    const stored = (await findRaw(state, blank))?.metadata;
    const title = `${shortNameOf(change)}/${shownIdOf(change, await readHostNames(state))}`;
    writeOutput(
      `# revert of change ${number}: ${title} ${change.verb}\n${await diffOf(after, before)}`,
      () => {},
    );
    if (await findLatest(change) !== number) {
      console.error(
        `batuta: ${title} was changed again later; the later changes are also reverted`,
      );
    }
    if (before !== undefined && stored === undefined) {
      console.error(
        "batuta: the resource is created again, but data that was deleted with it is not restored",
      );
    }
    const undo = before === undefined ? deleteChange(blank) : applyChange({
      metadata: { ...blank, labels: before.labels, annotations: annotationsBefore(change, stored) },
      protoSpec: before.protoSpec,
      yamlSpec: "",
    });
    const confirmation = {
      question: before === undefined ? `Delete ${title}?` : `Revert ${title}?`,
      name: before === undefined && change.type === Cluster.type ? change.id : undefined,
      alwaysAsks: true,
    };
    if (await reviewAndApply(channel, [undo], confirmation, options)) {
      console.log(`change ${number} of ${title} reverted`);
    }
  });
}
