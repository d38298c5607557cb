// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { type SpecInit, startHarness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterIndependence, verdictOf } from "../../../resources/risk/independence.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { applyConvertedPatches } from "../../../talos/config/convert/convert.ts";
import { generateManagedBase } from "../../../talos/config/generate/managed.ts";
import { withBootSettings } from "../../../talos/config/generate/without_server.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import { generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { bootFactsOf } from "./boot_facts.ts";
import { clusterIndependenceController } from "./cluster_independence.ts";
import { findDependencies } from "./dependencies.ts";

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

Deno.test("each dependency on the server is found, in every form of a configuration", () => {
  const addresses = ["192.0.2.1", "192.0.2.2"];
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
      const found = running && findDependencies({ running }, [MIRROR]).map(({ code }) => code);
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
