// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, ok, rejects } from "node:assert/strict";
import { CodedError } from "../lib/base/errors.ts";
import { nextTick } from "../lib/base/tick.ts";
import { ResourceSchema } from "../proto/gen/cosi/resource_pb.ts";
import {
  ConfigStatusSpecSchema,
  NodenameSpecSchema,
  StaticPodSpecSchema,
  StaticPodStatusSpecSchema,
} from "../proto/gen/talos/resource/k8s_pb.ts";
import { ConfigSpecSchema, ServiceSpecSpecSchema } from "../proto/gen/talos/resource/etcd_pb.ts";
import { readComponents } from "./components.ts";
import type { TalosSession } from "./session.ts";

const DEADLINE = { timeoutMs: 1_000 };

function resource(type: string, id: string, version: string, protoSpec = new Uint8Array()) {
  return create(ResourceSchema, { metadata: { type, id, version }, spec: { protoSpec } });
}

function staticPod(name: string, configVersion: string) {
  const pod = { metadata: { annotations: { "talos.dev/config-version": configVersion } } };
  const spec = toBinary(StaticPodSpecSchema, create(StaticPodSpecSchema, { pod }));
  return resource("StaticPods", name, "1", spec);
}

function readyStatus(id: string) {
  const podStatus = { conditions: [{ type: "Ready", status: "True" }] };
  const spec = toBinary(
    StaticPodStatusSpecSchema,
    create(StaticPodStatusSpecSchema, { podStatus }),
  );
  return resource("StaticPodStatuses", id, "1", spec);
}

function filesStatus(version: string) {
  const spec = toBinary(ConfigStatusSpecSchema, create(ConfigStatusSpecSchema, { version }));
  return resource("ConfigStatuses", "static-pods", "1", spec);
}

const NODENAME = toBinary(NodenameSpecSchema, create(NodenameSpecSchema, { nodename: "n1" }));

const ETCD_CONFIG = create(ConfigSpecSchema, {
  image: "etcd:new",
  extraArgs: { "kept": { values: ["1"] }, "raised": { values: ["2"] } },
});
const ETCD_SERVICE = create(ServiceSpecSpecSchema, {
  image: "etcd:old",
  args: ["--kept=1", "--raised=1"],
});

const RESOURCES = [
  resource("EtcdConfigs", "etcd", "1", toBinary(ConfigSpecSchema, ETCD_CONFIG)),
  resource("EtcdServiceSpecs", "etcd", "1", toBinary(ServiceSpecSpecSchema, ETCD_SERVICE)),
  resource("Nodenames", "nodename", "1", NODENAME),
  resource("APIServerConfigs", "final-kube-apiserver", "3"),
  resource("APIServerConfigs", "kube-apiserver", "2"),
  resource("SchedulerConfigs", "kube-scheduler", "5"),
  resource("AdmissionControlConfigs", "admission-control", "1"),
  resource("AuditPolicyConfigs", "audit-policy", "2"),
  resource("AuthorizationConfigs", "authorization", "3"),
  resource("AuthenticationConfigs", "authentication-config", "7"),

  staticPod("kube-apiserver", "3"),
  staticPod("kube-scheduler", "4"),
  staticPod("of-a-user", "1"),
  readyStatus("kube-system/kube-apiserver-n1"),
  readyStatus("kube-system/kube-scheduler-former-name"),
];

/** A machine with these resources, which fails the calls for some types, and logs all calls. */
function machineWith(failures: Readonly<Record<string, Error>> = {}, rendered = "11357") {
  const log: string[] = [];
  const read = async (fullType: string) => {
    const [type = ""] = fullType.split(".");
    log.push(`ask ${type}`);
    await nextTick();
    log.push(`answer ${type}`);
    if (failures[type] !== undefined) throw failures[type];
    return [...RESOURCES, filesStatus(rendered)].filter(({ metadata }) => metadata?.type === type);
  };
  const state = {
    get: async ({ type, id }: { type: string; id: string }) => {
      const found = (await read(type)).find(({ metadata }) => metadata?.id === id);
      if (found === undefined) throw new CodedError("notFound", "resource doesn't exist");
      return { resource: found };
    },
    list: async function* ({ type }: { type: string }) {
      for (const found of await read(type)) yield { resource: found };
    },
  };
  // The cast is safe: the code under test calls only the methods above.
  return { log, state: state as unknown as TalosSession["state"] };
}

Deno.test("readComponents() matches each static pod with its configuration and its status", async () => {
  const { state, log } = machineWith();
  const { staticPods, podFiles } = await readComponents(state, true, DEADLINE);
  deepStrictEqual(podFiles, { wanted: "12357", rendered: "11357" });
  deepStrictEqual(
    staticPods.map(({ name, isRendered, status }) => [name, isRendered, status?.isReady]),
    [["kube-apiserver", true, true], ["kube-scheduler", false, undefined]],
  );
  ok(log.indexOf("answer SchedulerConfigs") < log.indexOf("ask StaticPods"));
  ok(log.indexOf("answer KubeletSpecs") < log.indexOf("ask Services"));
});

for (
  const [name, rendered, isCurrent] of [
    ["current files of Talos 1.13", "12357", true],
    ["an outdated scheduler file of Talos 1.13", "12347", false],
    ["current files of Talos 1.14, whose version omits the scheduler", "1237", true],
    ["an outdated audit policy of Talos 1.14", "1137", false],
    ["files that were never rendered", "", false],
  ] as const
) {
  Deno.test(`readComponents() recognizes ${name}`, async () => {
    const { podFiles } = await readComponents(machineWith({}, rendered).state, true, DEADLINE);
    deepStrictEqual([podFiles?.rendered, podFiles?.wanted === rendered], [rendered, isCurrent]);
  });
}

Deno.test("readComponents() accepts a type that Talos lacks, but no failed call", async () => {
  const unknown = new CodedError("permissionDenied", 'resource type "x" is not supported');
  const older = machineWith({ SchedulerConfigs: unknown });
  deepStrictEqual((await readComponents(older.state, true, DEADLINE)).staticPods.length, 2);
  const refusing = machineWith({
    StaticPods: new CodedError("permissionDenied", "not authorized"),
  });
  await rejects(readComponents(refusing.state, true, DEADLINE), /not authorized/);
});

Deno.test("readComponents() names the settings that etcd lacks, on a Talos that reports them", async () => {
  const read = async (failures = {}) =>
    (await readComponents(machineWith(failures).state, true, DEADLINE)).etcdProcess
      ?.missingSettings;
  deepStrictEqual(await read(), ["its image", "--raised"]);
  const unknownType = new CodedError("permissionDenied", "resource type is not supported");
  deepStrictEqual(await read({ EtcdServiceSpecs: unknownType }), undefined);
});
