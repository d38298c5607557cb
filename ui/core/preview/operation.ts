// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans an operation whose changes the server computes: a scaling, an upgrade or a revert. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import {
  ChangeSetService,
  type RunRequestSchema,
} from "../../../proto/gen/batuta/change_set_pb.ts";
import { PreviewReplySchema } from "../../../proto/gen/batuta/preview_pb.ts";
import { errorCodeOfStatus } from "../../../lib/rpc/grpc/status.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import type { Api } from "../connection/api.ts";
import { ctl } from "../text/safe.ts";
import type { Plan } from "./proposal.ts";

/** One of the operations of `ChangeSetService.Run`. */
export type ServerOperation = NonNullable<MessageInitShape<typeof RunRequestSchema>["operation"]>;

/** The codes with which the server refuses an operation before it has a plan. */
const REFUSALS = ["failedPrecondition", "invalidArgument", "notFound", "alreadyExists"];

/** The plan for a dry run that the server has refused. Throws any other error again. */
export function refusedPlan(error: unknown): Plan {
  if (!REFUSALS.includes(codeOf(error) ?? "")) throw error;
  return { steps: [], problems: [formatError(error)] };
}

/** The server's plan, with one step that applies exactly that plan. */
export async function operationPlan(
  api: Api,
  text: string,
  operation: ServerOperation,
): Promise<Plan> {
  const client = api.client(ChangeSetService);
  const reply = await client.run({ operation, dryRun: true }).catch(refusedPlan);
  if ("steps" in reply) return reply;
  const { preview, resources = [], hostnames = {}, fingerprint = "" } = reply.plan ?? {};
  const changed = resources.filter(({ outcome }) => outcome !== "unchanged");
  // The server scales a set that exists, which a user who adds one does not expect.
  if (
    operation.case === "scale" && operation.value.createSet && !preview?.problems.length &&
    !changed.some(({ ref, outcome }) => ref?.type === MachineSet.type && outcome === "created")
  ) {
    const problem =
      `Machine set "${operation.value.set}" exists. Choose another name, or scale it.`;
    return { steps: [], problems: [problem] };
  }
  const parts = changed.map(({ ref: { type = "", id = "" } = {}, outcome, diff }) => ({
    text: `${type.split(".")[0]}/${hostnames[id] ?? id} ${outcome}`,
    diff,
  }));
  const run = async () => {
    const { plan, failure } = await client.run({ operation, fingerprint });
    const problem = plan?.preview?.problems[0] ?? failure;
    if (problem !== undefined) throw new CodedError(errorCodeOfStatus(problem.code), problem.text);
  };
  return {
    steps: parts.length === 0 ? [] : [{ text, parts, run }],
    preview,
    basis: [fingerprint],
    count: parts.length,
    name: operation.case === "revert" || operation.case === "rollout"
      ? hostnames[changed[0]?.ref?.id ?? ""] || changed[0]?.ref?.id
      : operation.value?.cluster,
    follow: [
      ...preview?.actions.flatMap(({ ref }) => ref ?? []) ?? [],
      ...changed.flatMap(({ ref, outcome }) => ref && outcome !== "deleted" ? ref : []),
    ],
  };
}

/** One plan of several operations that do not depend on each other. */
export function joinPlans(plans: readonly Plan[]): Plan {
  const previews = plans.flatMap(({ preview }) => preview ?? []);
  return {
    steps: plans.flatMap(({ steps }) => steps),
    problems: plans.flatMap(({ problems = [] }) => problems),
    basis: plans.flatMap(({ basis = [] }) => basis),
    command: plans.map(({ command }) => command).join("\n"),
    preview: create(PreviewReplySchema, {
      complete: previews.every(({ complete }) => complete),
      actions: previews.flatMap(({ actions }) => actions),
      problems: previews.flatMap(({ problems }) => problems),
      effects: previews.flatMap(({ effects }) => effects),
      risks: previews.flatMap(({ risks }) => risks),
      installDisks: Object.assign({}, ...previews.map(({ installDisks }) => installDisks)),
    }),
    independent: true,
  };
}

/** Plans the revert of a change from the history. */
export async function revertPlan(api: Api, change: bigint): Promise<Plan> {
  const plan = await operationPlan(api, `Undo change ${change}`, {
    case: "revert",
    value: { change },
  });
  if (plan.steps.length > 0) {
    return { ...plan, command: ctl("rollout", "undo", `change/${change}`) };
  }
  return {
    steps: [],
    problems: plan.problems ?? ["The resource already has its previous content."],
  };
}
