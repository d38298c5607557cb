// SPDX-License-Identifier: AGPL-3.0-or-later

/** Short routes for everyday operations. Each only builds the request of a gRPC method. @module */

import type { DescMessage, DescMethod, JsonValue, MessageInitShape } from "@bufbuild/protobuf";
import { refOf } from "../../lib/cosi/resource.ts";
import { notFound } from "../../lib/cosi/state/rules.ts";
import {
  ChangePlanSchema,
  ScaleOperationSchema,
  UpgradeOperationSchema,
} from "../../proto/gen/batuta/change_set_pb.ts";
import { MachineOperationService } from "../../proto/gen/batuta/operations_pb.ts";
import { ClusterProgressSchema } from "../../proto/gen/batuta/progress_pb.ts";
import {
  ExplanationSchema,
  type SubscribeRequestSchema,
  type Update,
  ViewService,
} from "../../proto/gen/batuta/view_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { EtcdManualBackup } from "../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { decodeMessage } from "../../lib/rpc/grpc/service.ts";
import {
  applyChange,
  replyOf,
  resultSchema,
  runOperation,
  WRITE_QUERY,
  writeOf,
} from "./changes.ts";
import { decodeJson, invalid } from "./decode.ts";
import { refIn } from "./resource_routes.ts";
import {
  type ApiRequest,
  call,
  firstOf,
  getResource,
  type Reply,
  type Route,
  stream,
} from "./route.ts";

const TAG = "operations";

/** The first answer of a subscription, or with `watch` all of them. */
async function subscribe(
  request: ApiRequest,
  input: MessageInitShape<typeof SubscribeRequestSchema>,
  answerOf: (content: Update["content"]) => JsonValue | undefined,
): Promise<Reply> {
  async function* answers(): AsyncIterable<JsonValue> {
    for await (const { content } of stream(request, ViewService.method.watch, () => input)) {
      const answer = answerOf(content);
      if (answer !== undefined) yield answer;
    }
  }
  return request.query.watch ? { lines: answers() } : { json: await firstOf(answers()) };
}

const PROGRESS: Route = {
  method: "GET",
  path: "/clusters/{cluster}/progress",
  query: ["watch", "timeoutSeconds"],
  run(request) {
    const cluster = request.param("cluster");
    return subscribe(request, { what: { case: "progress", value: cluster } }, (content) => {
      if (content.case !== "progress") return undefined;
      const progress = decodeMessage(ClusterProgressSchema, content.value);
      // A missing cluster has no blockers either, which a script would take for success.
      if (progress.phase === "") throw notFound(refOf(Cluster, cluster));
      return request.encoder.message(ClusterProgressSchema, progress);
    });
  },
  describe: (schemas) => [{
    id: "progress",
    tag: TAG,
    summary: "Reads the status of a cluster. Its rollout is complete if it has no blockers",
    reply: schemas.message(ClusterProgressSchema),
    line: schemas.message(ClusterProgressSchema),
  }],
};

const EXPLAIN: Route = {
  method: "GET",
  path: "/explain/{type}/{id}",
  query: ["watch", "timeoutSeconds"],
  run: (request) =>
    subscribe(
      request,
      { what: { case: "explain", value: { refs: [refIn(request)], isBrief: true } } },
      (content) =>
        content.case === "explanation"
          ? request.encoder.message(ExplanationSchema, content.value)
          : undefined,
    ),
  describe: (schemas) => [{
    id: "explain",
    tag: TAG,
    summary: "Explains why a resource has not reached its desired state",
    reply: schemas.message(ExplanationSchema),
    line: schemas.message(ExplanationSchema),
  }],
};

const BACKUP: Route = {
  method: "POST",
  path: "/clusters/{cluster}/backup",
  query: ["dryRun"],
  async run(request) {
    const id = request.param("cluster");
    await getResource(request, refOf(Cluster, id));
    // Any write requests a backup, so the annotation makes each request differ from the last.
    const annotations = { request: crypto.randomUUID() };
    const metadata = { type: EtcdManualBackup.type, id, annotations };
    return await applyChange(request, () => writeOf("APPLY", { metadata, spec: {} }));
  },
  describe: (schemas) => [{
    id: "backup",
    tag: TAG,
    summary: "Requests an etcd backup. The cluster's EtcdBackupStatus gets the result",
    reply: resultSchema(schemas),
    mayCreate: true,
  }],
};

async function revert(request: ApiRequest): Promise<Reply> {
  const number = request.param("number");
  if (!/^\d{1,19}$/.test(number)) throw invalid("the URL needs the number of a change");
  const value = { change: BigInt(number) };
  return replyOf(request, await runOperation(request, () => ({ case: "revert", value })));
}

/** The route of an operation on a cluster, whose body is the operation's message. */
function operationRoute(
  name: "scale" | "upgrade",
  input: DescMessage,
  summary: string,
): Route {
  return {
    method: "POST",
    path: `/clusters/{cluster}/${name}`,
    query: WRITE_QUERY,
    hasBody: true,
    async run(request) {
      const plan = await runOperation(request, () => {
        const [body, cluster] = [request.body(), request.param("cluster")];
        if ((body.cluster || cluster) !== cluster) {
          throw invalid(`"cluster" must be "${cluster}" as in the URL, or be left out`);
        }
        return name === "scale"
          ? { case: name, value: decodeJson(ScaleOperationSchema, { ...body, cluster }) }
          : { case: name, value: decodeJson(UpgradeOperationSchema, { ...body, cluster }) };
      });
      return { json: request.encoder.message(ChangePlanSchema, plan) };
    },
    describe: (schemas) => [{
      id: name,
      tag: TAG,
      summary,
      body: schemas.message(input),
      reply: schemas.message(ChangePlanSchema),
    }],
  };
}

const REVERT: Route = {
  method: "POST",
  path: "/history/{number}/revert",
  query: WRITE_QUERY,
  run: revert,
  describe: (schemas) => [{
    id: "revert",
    tag: TAG,
    summary: "Restores a resource as it was before a change, which also undoes its later changes",
    reply: resultSchema(schemas),
    mayCreate: true,
  }],
};

/** The route of a method that takes its cluster from the metadata. */
function clusterRoute(method: DescMethod): Route {
  const { input, output, localName } = method;
  return {
    method: "POST",
    path: `/clusters/{cluster}/${localName}`,
    query: [],
    hasBody: true,
    async run(request) {
      const metadata = { context: request.param("cluster") };
      const reply = await call(request, method, () => decodeJson(input, request.body()), metadata);
      return { json: request.encoder.message(output, reply) };
    },
    describe: (schemas) => [{
      id: localName,
      tag: TAG,
      summary: `Creates a ${localName} for a cluster`,
      body: schemas.message(input),
      reply: schemas.message(output),
    }],
  };
}

/** The route of a method whose request names a machine. */
function machineRoute(method: DescMethod): Route {
  const { input, output, localName } = method;
  const name = localName.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  return {
    method: "POST",
    path: `/machines/{machine}/${name}`,
    query: "dryRun" in input.field ? ["dryRun"] : [],
    hasBody: true,
    async run(request) {
      const reply = await call(request, method, () => {
        const [body, machine] = [request.body(), request.param("machine")];
        if ((body.machine || machine) !== machine) {
          throw invalid(`"machine" must be "${machine}" as in the URL, or be left out`);
        }
        return decodeJson(input, { ...body, machine, ...request.query.dryRun && { dryRun: true } });
      });
      return { json: request.encoder.message(output, reply) };
    },
    describe: (schemas) => [{
      id: `machine.${localName}`,
      tag: "machines",
      summary: `Runs the operation "${name}" on the machine with this UUID`,
      body: schemas.message(input),
      reply: schemas.message(output),
    }],
  };
}

/** The routes. */
export const OPERATION_ROUTES: readonly Route[] = [
  PROGRESS,
  EXPLAIN,
  BACKUP,
  REVERT,
  operationRoute("scale", ScaleOperationSchema, "Adds, removes or moves machines of a cluster"),
  operationRoute("upgrade", UpgradeOperationSchema, "Starts, retries or aborts an upgrade"),
  ...[ManagementService.method.kubeconfig, ManagementService.method.talosconfig].map(clusterRoute),
  ...MachineOperationService.methods
    .filter(({ methodKind, input }) => methodKind === "unary" && "machine" in input.field)
    .map(machineRoute),
];
