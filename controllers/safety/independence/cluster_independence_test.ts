// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { type Harness, type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { ClusterIndependence, verdictOf } from "../../../resources/risk/independence.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { applyConvertedPatches } from "../../../talos/config/convert/convert.ts";
import { generateManagedBase } from "../../../talos/config/generate/managed.ts";
import { withBootSettings } from "../../../talos/config/generate/without_server.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import { generateBundle } from "../../../talos/config/secrets/bundle.ts";
import type { ApiServer } from "./api_servers.ts";
import { bootFactsOf } from "./boot_facts.ts";
import { clusterIndependenceController } from "./cluster_independence.ts";
import { findDependencies } from "./dependencies.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";

const BUNDLE = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
const SERVER = "[fdae:41e4:649b:9303::1]";
const MIRROR = "http://batuta.example.org:5000";
const KMS = `{slot: 0, kms: {endpoint: "grpc://${SERVER}:8094"}}`;
const NO_PRISM = "machine: {features: {kubePrism: {enabled: false}}}";

interface Options {
  readonly version?: string;
  readonly machineType?: "worker" | "controlplane";
  readonly endpoint?: string;
  readonly patch?: string;
  /** Absent for the configuration of 0.4.0. */
  readonly addresses?: readonly string[];
  readonly usesName?: boolean;
}

function generate(options: Options): string {
  const { version = "v1.12", machineType = "worker", patch, addresses, usesName = true } = options;
  const contract = parseContract(version);
  const base = generateManagedBase({
    bundle: BUNDLE,
    contract,
    clusterName: "c",
    endpoint: options.endpoint ?? `https://${SERVER}:10000`,
    kubernetesVersion: "1.34.1",
    machineType,
  }, {});
  const text = applyConvertedPatches(base, patch ? [patch] : []);
  if (addresses === undefined) return text;
  const hasRoute = machineType === "worker" && options.endpoint === undefined;
  return withBootSettings(text, contract, hasRoute ? { addresses, usesName } : undefined);
}

function encrypting(keys: string): string {
  return `machine: {systemDiskEncryption: {state: {provider: luks2, keys: [${keys}]}}}`;
}

function mirroring(endpoints: readonly string[], skipFallback: boolean): string {
  const mirrors = { "*": { endpoints, skipFallback } };
  return JSON.stringify({ machine: { registries: { mirrors } } });
}

interface ControlPlane {
  readonly addresses: string[];
  readonly patch?: string;
  readonly version?: string;
  readonly connected?: boolean;
  readonly maintenance?: boolean;
  readonly isRemoved?: boolean;
}

async function addControlPlane(harness: Harness, id: string, plane: ControlPlane): Promise<void> {
  const { addresses, connected = true, maintenance = false, isRemoved = false } = plane;
  const labels = { [LABEL_CLUSTER]: "prod", [LABEL_CONTROL_PLANE_ROLE]: "" };
  const redactedCurrentMachineConfig = redactConfig(
    generate({ ...plane, machineType: "controlplane" }),
  );
  await harness.create(ClusterMachineConfigStatus, id, { redactedCurrentMachineConfig }, {
    labels,
  });
  await harness.create(ClusterMachineStatus, id, { isRemoved }, { labels });
  await harness.create(MachineStatus, id, { connected, maintenance, network: { addresses } }, {
    labels,
  });
}

Deno.test("each dependency on the server is found, in every form of a configuration", () => {
  const addresses = ["192.0.2.1", "192.0.2.2"];
  const apiServers = addresses.map((id): ApiServer => ({
    id,
    name: id,
    state: "connected",
    port: 6443,
    addresses: [id],
    virtualIps: ["192.0.2.10"],
    likelyHosts: [],
  }));
  const cases: [Options, string[]][] = [
    [{ addresses }, []],
    [{ addresses, machineType: "controlplane" }, []],
    [{ addresses, endpoint: "https://192.0.2.10:6443", patch: NO_PRISM }, []],
    [{}, ["WorkersDependOnServer", "BootWaitsForTime"]],
    [{ machineType: "controlplane" }, ["BootWaitsForTime"]],
    [{ machineType: "controlplane", patch: "machine: {time: {disabled: true}}" }, []],
    [{ machineType: "controlplane", patch: "machine: {time: {servers: [/dev/ptp0]}}" }, []],
    [{ addresses, patch: "machine: {time: {bootTimeout: 2h}}" }, ["BootWaitsForTime"]],
    [{ addresses, usesName: false }, ["WorkersDependOnServer"]],
    [{ addresses: [] }, ["WorkersDependOnServer"]],
    [{ addresses, patch: NO_PRISM }, ["KubePrismOff"]],
    [{ addresses, patch: encrypting(KMS) }, ["DiskNeedsServer"]],
    [{ addresses, patch: encrypting(`${KMS}, {slot: 1, tpm: {}}`) }, []],
    [{ addresses, patch: mirroring([MIRROR, `http://${SERVER}:5000`], true) }, [
      "ImagesNeedServer",
    ]],
    [{ addresses, patch: mirroring([MIRROR], false) }, []],
    [{ addresses, patch: mirroring([MIRROR, "https://mirror.example.org"], true) }, []],
  ];
  for (const version of ["v1.11", "v1.14"]) {
    for (const [options, codes] of cases) {
      const running = bootFactsOf(redactConfig(generate({ ...options, version })));
      const found = running &&
        findDependencies({ running, apiServers }, [MIRROR]).map(({ code }) => code);
      deepStrictEqual(found, codes, `${version} ${JSON.stringify(options)}`);
    }
  }
});

Deno.test("the verdict follows the configurations that machines run, and their stored keys", async () => {
  await using harness = startHarness(
    Object.assign(clusterIndependenceController(), { debounceMs: 0 }),
  );
  const labels = { [LABEL_CLUSTER]: "prod" };
  const statusOf = (text: string): SpecInit<typeof ClusterMachineConfigStatus> => ({
    redactedCurrentMachineConfig: redactConfig(text),
  });
  const until = (verdict: string, ...codes: string[]) =>
    harness.eventually(ClusterIndependence, "prod", ({ spec }) => {
      deepStrictEqual([verdictOf(spec), ...spec.dependencies.map(({ code }) => code)], [
        verdict,
        ...codes,
      ]);
    });
  const patch = encrypting(`${KMS}, {slot: 1, tpm: {}}`);
  const [first = "", second = ""] = [["192.0.2.1"], ["192.0.2.2"]]
    .map((addresses) => generate({ addresses, patch }));
  const listing = (address: string) => ({ ownAddresses: { byMachine: { c1: address } } });
  await harness.create(Cluster, "prod", {});
  await harness.create(ClusterMachine, "w1", {}, { labels });
  await harness.create(ClusterEndpoint, "prod", listing("192.0.2.1"));
  await until("unknown");
  await addControlPlane(harness, "c1", { addresses: ["192.0.2.1/24", "192.0.2.2/24"] });

  await harness.create(ClusterMachineConfigStatus, "w1", statusOf(generate({})), { labels });
  const { spec: old } = await until("no", "BootWaitsForTime", "WorkersDependOnServer");
  deepStrictEqual(old.dependencies[0]?.commands, [
    "batuta ctl cluster set prod --boot-without-server on",
  ]);
  await harness.update(ClusterMachineConfigStatus, "w1", statusOf(first));
  await until("yes");

  await harness.update(ClusterEndpoint, "prod", listing("192.0.2.2"));
  const { spec: held } = await until("no", "ControlPlaneListOutdated");
  match(held.dependencies[0]?.message ?? "", /^w1: .* at 192.0.2.2, .* lists 192.0.2.1$/);
  deepStrictEqual(held.staleAddresses, ["192.0.2.1"]);
  await harness.update(ClusterMachineConfigStatus, "w1", statusOf(second));
  deepStrictEqual((await until("yes")).spec.staleAddresses, []);

  const storing = (...slots: number[]) => (
    { volumes: [{ id: "STATE", storedKeys: slots.map((slot) => ({ slot })) }] }
  );
  await harness.create(MachineVolumeStatus, "w1", storing(0), { labels });
  await until("no", "DiskKeyNotStored");
  await harness.update(MachineVolumeStatus, "w1", storing(0, 1));
  await until("yes");
});

Deno.test("the verdict is yes only if a worker's endpoint outlasts any one control plane", async () => {
  const vip = {
    patch: "machine: {network: {interfaces: [{interface: eth0, vip: {ip: 192.0.2.10}}]}}",
  };
  const vipDocument = {
    version: "v1.14",
    patch: "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 192.0.2.10, link: eth0}",
  };
  const at = (host: string): Options => ({ endpoint: `https://${host}:6443` });
  const naming = (...ips: string[]): Options => {
    const extraHostEntries = ips.map((ip) => ({ ip, aliases: ["API.example.org"] }));
    return {
      ...at("api.example.org"),
      patch: JSON.stringify({ machine: { network: { extraHostEntries } } }),
    };
  };
  const three = [{}, {}, {}];
  const [single, unknown] = ["no EndpointIsOneControlPlane", "unknown EndpointNotVerified"];
  const cases: [Options, Partial<ControlPlane>[], string][] = [
    [at("192.0.2.1"), three, single],
    [at("[2001:DB8:0::1]"), [{ addresses: ["2001:db8::1/64"] }, {}, {}], single],
    [at("192.0.2.1"), [{}], "yes"],
    [at("192.0.2.1"), [{}, {}, { isRemoved: true }], "yes"],
    [at("192.0.2.10"), [vip, vipDocument, {}], "yes"],
    [at("192.0.2.10"), [vip, {}, {}], single],
    [at("192.0.2.10"), [{ addresses: ["192.0.2.1/24", "192.0.2.10/32"] }, {}, {}], unknown],
    [{ endpoint: "https://192.0.2.10" }, [vip, vip, vip], unknown],
    [at("api.example.org"), three, unknown],
    [naming("192.0.2.1", "192.0.2.2"), three, "yes"],
    [naming("192.0.2.1"), three, single],
    [naming("192.0.2.1", "192.0.2.99"), three, unknown],
    [{ addresses: ["192.0.2.1", "192.0.2.2", "192.0.2.3"] }, [{ connected: false }, {}, {}], "yes"],
    [{ addresses: ["192.0.2.1"] }, [{ maintenance: true }], "no EndpointLacksControlPlanes"],
    [{ addresses: ["192.0.2.1"] }, [{ connected: false }], unknown],
    [
      { ...at("api.example.org"), patch: encrypting(KMS) },
      three,
      "no DiskNeedsServer EndpointNotVerified",
    ],
  ];
  for (const [worker, planes, expected] of cases) {
    await using harness = startHarness(
      Object.assign(clusterIndependenceController(), { debounceMs: 0 }),
    );
    for (const [index, plane] of planes.entries()) {
      await addControlPlane(harness, `c${index}`, {
        addresses: [`192.0.2.${index + 1}/24`],
        ...plane,
      });
    }
    const labels = { [LABEL_CLUSTER]: "prod" };
    const redactedCurrentMachineConfig = redactConfig(generate({ addresses: [], ...worker }));
    await harness.create(ClusterMachine, "w", {}, { labels });
    await harness.create(ClusterMachineConfigStatus, "w", { redactedCurrentMachineConfig }, {
      labels,
    });
    await harness.create(Cluster, "prod", {});
    const { spec } = await harness.eventually(ClusterIndependence, "prod");
    const codes = [...spec.dependencies, ...spec.unverified].map(({ code }) => code);
    deepStrictEqual(
      [verdictOf(spec), ...codes].join(" "),
      expected,
      JSON.stringify([worker, planes]),
    );
  }
});
