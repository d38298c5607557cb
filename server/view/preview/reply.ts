// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the reply of a preview from the validated changes and their forecast. @module */

import { create } from "@bufbuild/protobuf";
import { type CodedError, formatError } from "../../../lib/base/errors.ts";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import { selectionOf } from "../../../lib/cosi/typed.ts";
import {
  type PreviewReply,
  PreviewReplySchema,
  type Problem,
  ProblemSchema,
} from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { statusOfErrorCode } from "../../../lib/rpc/grpc/status.ts";
import type { PreviewContext } from "./context.ts";
import type { forecast } from "./forecast.ts";
import { MAX_PROBLEMS, type Trial } from "./trial.ts";

export type Forecast = Awaited<ReturnType<typeof forecast>>;

const MAX_FURTHER_VERSIONS = 1_000;
/** The forecast of changes whose effects were not predicted. */
export const NO_FORECAST: Forecast = {
  complete: false,
  problems: [],
  effects: [],
  actions: [],
  risks: [],
  installDisks: {},
  workloadsAtStake: [],
};

/** Describes the error of the change with the given index. */
export function problemOf(change: number, error: CodedError): Problem {
  const code = statusOfErrorCode(error.code);
  return create(ProblemSchema, { change, code, text: formatError(error) });
}

/** Builds the reply. Without a forecast, it is marked as incomplete. */
export function replyOf(
  { context, refusals, outcomes, versions }: Trial,
  { problems, ...predicted }: Forecast = NO_FORECAST,
): PreviewReply {
  const refused = refusals.map(({ change, error }) => problemOf(change, error));
  return create(PreviewReplySchema, {
    ...predicted,
    outcomes,
    problems: [...refused, ...problems].slice(0, MAX_PROBLEMS),
    versions: [...versions, ...furtherVersions(context, predicted.actions.map(({ ref }) => ref))],
  });
}

/**
 * Returns the versions of the Cluster, machine sets and config patches of each affected cluster.
 */
function furtherVersions(
  { before, filteredView }: PreviewContext,
  refs: readonly Ref[],
): { ref: Ref; version: number }[] {
  return new Set(refs.filter(({ type }) => type === Cluster.type).map(({ id }) => id)).values()
    .flatMap((id) =>
      [
        before.peek(refOf(Cluster, id)) ?? [],
        ...[MachineSet, ConfigPatch].map((type) =>
          before.snapshot(type, selectionOf({ [LABEL_CLUSTER]: id }))
        ),
      ].flat()
    )
    .filter(({ metadata }) => filteredView.has(metadata)).take(MAX_FURTHER_VERSIONS)
    .map(({ metadata }) => ({ ref: refOf(metadata, metadata.id), version: metadata.version }))
    .toArray();
}
