// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the writes of the JSON API as change sets, and turns a refused plan into an error. @module */

import { create, type JsonObject, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import type { Ref } from "../../lib/cosi/resource.ts";
import {
  type ApplyChangesReply,
  type ChangePlan,
  ChangePlanSchema,
  ChangeSetService,
  PlanRequestSchema,
  type RunRequestSchema,
} from "../../proto/gen/batuta/change_set_pb.ts";
import {
  type Change,
  ChangeSchema,
  Operation,
  type Problem,
} from "../../proto/gen/batuta/preview_pb.ts";
import { RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import { ResourceSchema } from "../../proto/gen/cosi/resource_pb.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { clusterOfRisk, RiskAcknowledgement, unacknowledgedOf } from "../../resources/risk/risk.ts";
import { errorCodeOfStatus } from "../../lib/rpc/grpc/status.ts";
import { refuseUnlock } from "./cluster_lock.ts";
import { decodeJson, invalid } from "./decode.ts";
import { apiError } from "./errors.ts";
import { type ApiRequest, call, type Reply, type Route } from "./route.ts";
import type { Schema, Schemas } from "./schemas.ts";
import { findType } from "./types_by_name.ts";

/** The parameters of every write. */
export const WRITE_QUERY: Route["query"] = ["dryRun", "acceptRisk", "fingerprint"];

/** A change that writes a resource given as JSON. */
export function writeOf(operation: "APPLY" | "CREATE" | "UPDATE", resource: JsonObject): Change {
  return create(ChangeSchema, {
    operation: Operation[operation],
    resource: toBinary(ResourceSchema, decodeJson(ResourceSchema, resource)),
  });
}

/** A change that deletes a resource. */
export function deletionOf(ref: Ref): Change {
  return create(ChangeSchema, { operation: Operation.DELETE, ref });
}

function acknowledgementOf(id: string): Change {
  const cluster = clusterOfRisk(id);
  if (cluster === undefined) {
    throw invalid(`acceptRisk needs IDs from plan.preview.risks, got "${id.slice(0, 100)}"`);
  }
  const metadata = { type: RiskAcknowledgement.type, id, labels: { [LABEL_CLUSTER]: cluster } };
  return writeOf("APPLY", { metadata, spec: {} });
}

function readFingerprint({ query: { fingerprint } }: ApiRequest): string {
  // An unset variable in a script must not switch the check off.
  if (fingerprint === "") throw invalid('the query parameter "fingerprint" is empty');
  return fingerprint ?? "";
}

/** Applies changes, or only plans them with `dryRun`. Throws if the plan is refused. */
export async function applyChanges(
  request: ApiRequest,
  changes: () => Change[],
): Promise<ChangePlan> {
  const { dryRun, acceptRisk = [] } = request.query;
  const fingerprint = readFingerprint(request);
  const all = () => [...changes(), ...[...new Set(acceptRisk)].map(acknowledgementOf)];
  const { method } = ChangeSetService;
  return planOf(
    request,
    dryRun
      ? { plan: await call(request, method.plan, () => ({ changes: all() })), written: [] }
      : await call(request, method.apply, () => ({ changes: all(), fingerprint })),
  );
}

/** Like {@linkcode applyChanges}, for an operation whose changes the server computes. */
export async function runOperation(
  request: ApiRequest,
  operation: () => NonNullable<MessageInitShape<typeof RunRequestSchema>["operation"]>,
): Promise<ChangePlan> {
  const { dryRun = false, acceptRisk = [] } = request.query;
  const options = { dryRun, acceptRisks: [...acceptRisk], fingerprint: readFingerprint(request) };
  const { run } = ChangeSetService.method;
  return planOf(request, await call(request, run, () => ({ ...options, operation: operation() })));
}

function planOf(
  request: ApiRequest,
  { plan = create(ChangePlanSchema), written, failure }: Pick<
    ApplyChangesReply,
    "plan" | "written" | "failure"
  >,
): ChangePlan {
  const problems: Problem[] = [...plan.preview?.problems ?? [], ...failure ? [failure] : []];
  const [first] = problems;
  if (first === undefined) return plan;
  const refused = plan.preview?.risks.find(({ verdict, isExisting }) =>
    verdict === RiskVerdict.REFUSED && !isExisting
  );
  const pending = first === failure ? unacknowledgedOf(plan.preview) : [];
  const reason = (refused ?? pending[0])?.code;
  const advice = `To go ahead, add the query parameter acceptRisk=${pending.map(({ id }) => id)}`;
  const lines = [...problems.map(({ text }) => text), ...pending.length > 0 ? [advice] : []];
  throw apiError(errorCodeOfStatus(first.code), lines.join("\n"), {
    fields: {
      ...reason !== undefined && { reason },
      plan: request.encoder.message(ChangePlanSchema, plan),
      written,
    },
  });
}

/** Applies one change, and replies with its outcome and its plan. */
export async function applyChange(request: ApiRequest, change: () => Change): Promise<Reply> {
  return replyOf(request, await applyChanges(request, () => [change()]));
}

/** The reply for the plan of one change. */
export function replyOf({ encoder, query }: ApiRequest, plan: ChangePlan): Reply {
  const outcome = plan.resources[0]?.outcome ?? "unchanged";
  const json = { outcome, plan: encoder.message(ChangePlanSchema, plan) };
  return outcome === "created" && !query.dryRun ? { json, status: 201 } : { json };
}

/** The schema of {@linkcode replyOf}. */
export function resultSchema(schemas: Schemas): Schema {
  return schemas.define("Result", () =>
    schemas.object({
      outcome: { type: "string", enum: ["created", "updated", "unchanged", "deleted"] },
      plan: schemas.message(ChangePlanSchema),
    }));
}

/** The route for a set of changes. */
export const CHANGES_ROUTE: Route = {
  method: "POST",
  path: "/changes",
  query: WRITE_QUERY,
  hasBody: true,
  async run(request) {
    const changes = await refuseUnlock(request, () => {
      const { changes } = decodeJson(PlanRequestSchema, request.body());
      if (changes.length === 0) throw invalid('"changes" is empty');
      for (const { ref } of changes) if (ref) ref.type = findType(ref.type)?.type ?? ref.type;
      return changes;
    });
    const plan = await applyChanges(request, () => changes);
    return { json: request.encoder.message(ChangePlanSchema, plan) };
  },
  describe: (schemas) => [{
    id: "applyChanges",
    tag: "operations",
    summary: "Validates a set of changes as a whole, and then writes them in order",
    body: schemas.message(PlanRequestSchema),
    reply: schemas.message(ChangePlanSchema),
  }],
};
