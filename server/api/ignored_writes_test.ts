// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests the refusal of unknown types and fields, and what that refusal must let through.

import { rejects, strictEqual, throws } from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import type { Change, Kind, Metadata } from "../../lib/cosi/resource.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { newMetadata } from "../../lib/cosi/typed.ts";
import type { CallContext } from "../../lib/rpc/grpc/service.ts";
import { CreateSchematicRequestSchema } from "../../proto/gen/omni/management_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersionContract } from "../../resources/cluster/contract.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { InfraProviderHealthStatus } from "../../resources/provider/infra_provider.ts";
import { createContentChecks } from "./content_checks.ts";
import { createManagementServices } from "./management.ts";
import { MACHINE, of, testRules, VERSIONS, WORKER, WORKER_NODE } from "./testing_rules.ts";

const ETCD_ROTATION = { namespace: "default", type: "RotateEtcdCAs.omni.sidero.dev" };
/** `match_labels: ["a"]` */
const CLASS = "0a0161";
/** The field 15, with the values 0, 1 and 2. */
const UNKNOWN = ["7800", "7801", "7802"] as const;

/** Returns the check of a state in which an earlier release may have stored the resource. */
function checkOf(kind: Kind, storedHex?: string, stored: Partial<Metadata> = {}) {
  const metadata = { ...newMetadata(kind, "a"), version: 1, ...stored };
  const resources = storedHex === undefined
    ? []
    : [new RawResource(metadata, Uint8Array.fromHex(storedHex))];
  const state = createState({ store: openMemoryStore() }, resources);
  const check = createContentChecks(CATALOGUE, state, { decompress: (bytes) => bytes }, true);
  return (verb: Change["verb"], hex?: string, changed: Partial<Metadata> = {}): void =>
    check(
      verb,
      metadata,
      hex === undefined
        ? undefined
        : new RawResource({ ...metadata, ...changed }, Uint8Array.fromHex(hex)),
    );
}

Deno.test("an unknown type is refused, unless it is a client's or a provider's own", () => {
  for (
    const type of [ETCD_ROTATION.type, "clusters.Omni.Sidero.Dev", "Plans.batuta.altlinux.org"]
  ) {
    for (const namespace of ["default", "infra-provider"]) {
      throws(() => checkOf({ namespace, type })("create", ""), /does not know the type/);
    }
    checkOf({ namespace: "infra-provider:x", type })("create", "");
  }
  for (const type of ["Machines.x.infraprovider.sidero.dev", "Notes.example.org", "os/path"]) {
    checkOf({ namespace: "default", type })("create", "");
  }
});

Deno.test("a stored resource without effect can be deleted in every way, but not changed", () => {
  for (const kind of [ETCD_ROTATION, { ...ClusterConfigVersionContract, namespace: "other" }]) {
    const check = checkOf(kind, CLASS, { finalizers: ["a"] });
    check("teardown");
    check("destroy");
    check("update", CLASS, { phase: "tearingDown" });
    check("update", CLASS, { finalizers: [] });
    // Clients repeat a request, such as a rotation, by writing it again.
    throws(() => check("update", CLASS), { code: "invalidArgument" });
    throws(() => check("update", "", { phase: "tearingDown" }), { code: "invalidArgument" });
  }
});

Deno.test("an unknown field is refused at any depth, unless it has its default", () => {
  const check = checkOf(MachineClass);
  throws(() => check("create", CLASS + UNKNOWN[1]), /spec has a field with the number 15/);
  throws(() => check("create", `1202${UNKNOWN[1]}`), /spec.autoProvision has a field/);
  // `auto_provision.meta_values[0]`
  const { number } = MachineClass.schema.field.autoProvision.message?.field["metaValues"] ?? {};
  const tag = (Number(number) << 3 | 2).toString(16);
  throws(
    () => check("create", `1204${tag}02${UNKNOWN[1]}`),
    /autoProvision.metaValues has a field/,
  );
  check("create", CLASS + UNKNOWN[0]);
  check("create", `${CLASS}7a00`);
});

Deno.test("a stored unknown field does not stop edits or the deletion", () => {
  const check = checkOf(MachineClass, CLASS + UNKNOWN[1]);
  check("update", `${UNKNOWN[1]}0a0162`, {
    annotations: { "omni.sidero.dev/managed-by-gitops-tools": "terraform" },
  });
  check("update", CLASS);
  check("update", CLASS + UNKNOWN[1], { phase: "tearingDown" });
  check("destroy");
  throws(() => check("update", CLASS + UNKNOWN[2]), /number 15/);
});

Deno.test("a newer provider may report fields that the server does not know", () => {
  checkOf(InfraProviderHealthStatus)("create", UNKNOWN[1]);
});

Deno.test("a management call with an unknown field is refused, but not with a retired one", async () => {
  const [service] = createManagementServices({ createSchematic: () => ({}) });
  const handler = service?.methods.find(({ name }) => name === "CreateSchematic")?.handler;
  const known = toBinary(
    CreateSchematicRequestSchema,
    create(CreateSchematicRequestSchema, { mediaId: "a" }),
  );
  const call = async (hex: string) =>
    handler && "unary" in handler &&
    await handler.unary(Uint8Array.fromHex(known.toHex() + hex), {} as CallContext);
  await rejects(call(UNKNOWN[1]), {
    code: "invalidArgument",
    message: /CreateSchematic.*number 15/,
  });
  for (const hex of [UNKNOWN[0], "3001"]) strictEqual(await call(hex) instanceof Uint8Array, true);
});

testRules([1, 2, 3].flatMap((kubernetes) => {
  const refused = (field: string) => kubernetes === 1 ? [] : [field];
  return [
    of({
      type: Cluster,
      id: "new",
      spec: { ...VERSIONS, features: { kubernetes } },
      refused: refused("spec.features.kubernetes"),
    }),
    of({
      type: MachineSet,
      id: "a-new",
      labels: WORKER,
      spec: { kubernetes },
      refused: refused("spec.kubernetes"),
    }),
    of({
      type: MachineSetNode,
      verb: "update",
      id: MACHINE.replace("d", "b"),
      labels: WORKER_NODE,
      spec: { kubernetes },
      refused: refused("spec.kubernetes"),
    }),
  ];
}));
