// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { newMetadata, putResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupStatusSpec_Status as BackupStatus } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStoreStatus, STORE_STATUS_ID } from "../../../resources/backup/backup_store.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { ServerBackupStatus } from "../../../resources/backup/server_backup.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterStatus,
} from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { ANNOTATION_INACTIVE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { diagnose } from "./diagnose.ts";
import type { DoctorFacts } from "./finding.ts";
import { createVersionCheck, upgradeCommands } from "./version_check.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { HealthCheckStatus_Result as CheckResult } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterHealthCheckStatus } from "../../../resources/kubernetes/health_check_status.ts";
import { IdentityLabelRule } from "../../../resources/auth/label_rule.ts";

const DAY_MS = 86_400_000;
const labels = { [LABEL_CLUSTER]: "prod" };

async function setUp() {
  const state = createState({ store: openMemoryStore() }, []);
  const spec = { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" };
  await putResource(state, Cluster, { id: "prod", spec });
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { sqlite: { path: "/state.sqlite" }, key: { env: "KEY" } },
    talosVersions: [{ version: "1.12.11", kubernetes: ["1.34.1"] }],
  }));
  const facts = { state, config, configPath: "/a b/batuta.yaml", nowMs: 0, problems: [] };
  const run = (more: Partial<DoctorFacts> = {}) =>
    diagnose({
      ...facts,
      findMachine: () => undefined,
      expiries: () => [],
      kinds: state.kinds(),
      readsAll: () => true,
      listerOf: () => Promise.resolve(() => Promise.resolve([])),
      ...more,
    });
  const find = async (code: string, more: Partial<DoctorFacts> = {}) =>
    (await run(more)).findings.filter((finding) => finding.code === code);
  return { state, config, run, find };
}

Deno.test("diagnose() reports expiring credentials, but only to those who may know", async () => {
  const { run, find } = await setUp();
  const expiries = () =>
    [
      { kind: "service_account_key", name: "deployer", cluster: "", expiresMs: DAY_MS },
      { kind: "cluster_ca", name: "talos", cluster: "hidden", expiresMs: DAY_MS },
      { kind: "cluster_ca", name: "talos", cluster: "prod", expiresMs: 30 * DAY_MS },
      { kind: "cluster_ca", name: "kubernetes", cluster: "prod", expiresMs: 100 * DAY_MS },
    ] as const;
  deepStrictEqual(
    (await find("CredentialExpiring", { expiries })).map((
      { isSerious, commands },
    ) => [isSerious, ...commands]),
    [[true, "batuta ctl serviceaccount renew deployer"], [
      false,
      "batuta ctl cluster rotate prod talos-ca",
    ]],
  );
  const { findings, skipped } = await run({ expiries, readsAll: () => false });
  ok(findings.length > 0 && findings.every(({ cluster }) => cluster === "prod"));
  ok(!JSON.stringify(findings).includes("/a b"));
  match(skipped.join(), /server's backups.*notification.*recovery keys/);
});

Deno.test("diagnose() reports a recovery key that does not open the server's backups", async () => {
  const { config, find } = await setUp();
  const recoveryKeys = ["age1a", "age1b"];
  const commandsWith = async (own: readonly string[]) =>
    (await find("RecommendedSettingOff", {
      config: {
        ...config,
        etcdBackup: { ...config.etcdBackup, recoveryKeys },
        serverBackup: { ...config.serverBackup, recoveryKeys: own },
      },
    })).flatMap(({ commands }) => commands).filter((command) => command.includes("recoveryKeys"));
  deepStrictEqual(await commandsWith([]), [
    "batuta configure --config '/a b/batuta.yaml' 'serverBackup.recoveryKeys=[age1a,age1b]'",
  ]);
  deepStrictEqual(await commandsWith(["age1c"]), []);
});

Deno.test("diagnose() finds a machine that has already lost the key of its volume", async () => {
  const { state, find } = await setUp();
  const data =
    "machine:\n  systemDiskEncryption:\n    state:\n      provider: luks2\n      keys: [{slot: 1, nodeID: {}}]\n";
  await putResource(state, ConfigPatch, { id: "keys", labels, spec: { data } });
  await putResource(state, ConfigPatch, { id: "other", labels, spec: { data: "machine: {}" } });
  const spec = { redactedCurrentMachineConfig: `version: v1alpha1\n${data}` };
  await putResource(state, ClusterMachineConfigStatus, { id: "m", labels, spec });
  const configuredKeys = [{ slot: 1, type: "nodeID" }];
  const record = (storedKeys: typeof configuredKeys) =>
    putResource(state, MachineVolumeStatus, {
      id: "m",
      spec: {
        volumes: [{
          id: "STATE",
          isEncrypted: true,
          openedInBoot: "b",
          configuredKeys,
          storedKeys,
        }],
      },
    });
  await record([{ slot: 0, type: "tpm" }]);
  const [finding] = await find("VolumeLockout");
  match(finding?.message ?? "", /^m: STATE would keep none of the keys .* would not boot/);
  deepStrictEqual([finding?.isSerious, finding?.commands], [true, ["batuta ctl patch edit keys"]]);
  await record([{ slot: 0, type: "tpm" }, ...configuredKeys]);
  deepStrictEqual(await find("VolumeLockout"), []);
});

Deno.test("createVersionCheck() finds the shortest way to supported versions", () => {
  const judge = createVersionCheck(
    Object.entries({
      "1.11.6": ["1.32.9", "1.33.4"],
      "1.12.11": ["1.32.9", "1.33.4", "1.34.1"],
      "1.13.0": ["1.33.4", "1.34.1"],
      "1.13.9": ["1.32.9", "1.33.4", "1.34.1", "1.35.0"],
      "1.14.0": ["1.34.1", "1.35.0"],
      "1.15.0-beta.1": ["1.35.0"],
    }).map(([version, compatibleKubernetesVersions]) =>
      fakeResource(OfferedTalosVersion, version, {
        compatibleKubernetesVersions,
        deprecated: version === "1.13.0",
      })
    ),
  );
  const cases = [
    ["1.13.9", "1.33.4", /^$/, []],
    ["1.13.0", "1.34.1", /^Talos 1.13.0 is deprecated$/, ["--talos 1.13.9"]],
    ["1.14.0", "1.34.0", /^Kubernetes 1.34.0 is not offered$/, ["--kubernetes 1.34.1"]],
    ["1.11.6", "1.32.9", /3 minor versions behind 1.14.0.*3 minor versions behind 1.35.0/, [
      "--talos 1.12.11",
      "--talos 1.13.9",
      "--kubernetes 1.33.4",
    ]],
    ["1.14.5", "1.35.0", /^Talos 1.14.5 is not offered$/, undefined],
  ] as const;
  for (const [talosVersion, kubernetesVersion, problem, flags] of cases) {
    const from = { talosVersion, kubernetesVersion };
    const { problems, path } = judge(from);
    match(problems.join(), problem);
    deepStrictEqual(
      path && upgradeCommands("a", from, path),
      flags?.map((each) => `batuta ctl cluster upgrade a ${each}`),
    );
  }
  strictEqual(judge({ talosVersion: "1.11.6", kubernetesVersion: "1.35.0" }).isIncompatible, true);
});

Deno.test("diagnose() counts an open problem as serious", async () => {
  const { find } = await setUp();
  const reason = { ...ClusterReason.KubernetesAPIDown(), severity: "actionRequired" } as const;
  const { metadata } = fakeResource(Cluster, "prod", {});
  const problem = {
    reason,
    general: "down",
    ref: metadata,
    source: metadata,
    cluster: "prod",
    path: [],
  };
  const found = await find(reason.code, { problems: [problem] });
  deepStrictEqual(found.map(({ isSerious }) => isSerious), [true]);
});

Deno.test("diagnose() reports stored keys that have no effect, and hides a join token", async () => {
  const { state, find } = await setUp();
  const annotations = { "batuta.altlinux.org/secret": "a" };
  for (const id of ["a", "b"]) {
    await putResource(state, ConfigPatch, { id, labels, annotations, spec: {} });
  }
  await putResource(state, JoinToken, { id: "hidden-token", annotations, spec: {} });
  const found = await find("SettingIgnored");
  strictEqual(found.length, 2);
  match(
    found.find(({ cluster }) => cluster === "prod")?.message ?? "",
    /^ConfigPatches\/a and 1 more: .*\/secrets"/,
  );
  ok(!JSON.stringify(found).includes("hidden-token"));
});

Deno.test("diagnose() reports the findings of a survey, and its gaps", async () => {
  const { state, find } = await setUp();
  const spec = { cilium: {}, presets: ["longhorn"], unchecked: { "rook-ceph": "No answer" } };
  await putResource(state, ClusterSurvey, { id: "prod", spec });
  for (const code of ["PodMTULowered", "SurveyIncomplete"]) {
    strictEqual((await find(code))[0]?.cluster, "prod", code);
  }
});

Deno.test("diagnose() names a PodDisruptionBudget that blocks a drain, or says that it cannot tell", async () => {
  const { state, find } = await setUp();
  const budget = {
    metadata: { namespace: "shop", name: "db" },
    status: { expectedPods: 1, desiredHealthy: 1 },
  };
  const list = (path: string) =>
    path.includes("cnpg")
      ? Promise.reject(new CodedError("notFound", "no such kind"))
      : Promise.resolve(path.endsWith("budgets") ? [budget] : []);
  const listerOf = () => Promise.resolve(list);
  deepStrictEqual(await find("DrainBlockedByPDB", { listerOf }), [], "its API is not ready");
  const spec = { kubernetesAPIReady: true, machines: { total: 3 } };
  await putResource(state, ClusterStatus, { id: "prod", spec });
  const [found] = await find("DrainBlockedByPDB", { listerOf });
  match(`${found?.cluster} ${found?.message}`, /^prod PodDisruptionBudget shop\/db can never/);
  deepStrictEqual(await find("DrainBlockedByPDB", { listerOf, readsAll: () => false }), []);
  const [unknown] = await find("SurveyIncomplete", {
    listerOf: () =>
      Promise.resolve(() => Promise.reject(new CodedError("unavailable", "no answer"))),
  });
  match(unknown?.message ?? "", /^not checked: PodDisruptionBudgets .*no answer/);
});

Deno.test("diagnose() reports each health check that protects nothing", async () => {
  const { state, find } = await setUp();
  const checks = [
    { name: "good", result: CheckResult.PASSED },
    { name: "typo", result: CheckResult.FAILED },
    { name: "silent", result: CheckResult.UNANSWERED },
    { name: "short", result: CheckResult.PASSED, warning: "the range is too short" },
  ];
  await putResource(state, ClusterHealthCheckStatus, { id: "prod", spec: { checks } });
  const names = (await find("HealthCheckIneffective")).map(({ message }) => message.split('"')[1]);
  strictEqual(names.sort().join(), "short,silent,typo");
});

Deno.test("diagnose() reports a failing backup location without the backups that it fails", async () => {
  const { state, run } = await setUp();
  const error = "access denied";
  await putResource(state, ClusterBootstrapStatus, { id: "prod", spec: { bootstrapped: true } });
  const spec = { status: BackupStatus.Error, error };
  await putResource(state, EtcdBackupStatus, { id: "prod", spec });
  await putResource(state, ServerBackupStatus, { id: "server", spec: { error } });
  const codes = async (more: Partial<DoctorFacts> = {}) =>
    (await run(more)).findings.filter(({ message }) => message.includes(error))
      .map(({ code }) => code).sort();
  deepStrictEqual(await codes(), ["EtcdBackupFailed", "ServerBackupFailed"]);
  const store = { configurationName: "s3", configurationError: error };
  await putResource(state, EtcdBackupStoreStatus, { id: STORE_STATUS_ID, spec: store });
  deepStrictEqual(await codes(), ["BackupLocationUnavailable"]);
  deepStrictEqual(await codes({ readsAll: () => false }), ["EtcdBackupFailed"]);
});

Deno.test("diagnose() names resources and fields that are stored without effect", async () => {
  const { state, find } = await setUp();
  await putResource(state, Cluster, { id: "prod", spec: { features: { kubernetes: 2 } } });
  await putResource(state, IdentityLabelRule, {
    id: "ops",
    annotations: { [ANNOTATION_INACTIVE]: "" },
    spec: {},
  });
  const type = "RotateEtcdCAs.omni.sidero.dev";
  for (const namespace of ["default", "infra-provider:x"]) {
    const metadata = newMetadata({ namespace, type }, "prod");
    await state.create({ metadata, protoSpec: new Uint8Array(), yamlSpec: "" });
  }
  deepStrictEqual((await find("ResourceIgnored")).map(({ message }) => message.split(" ")[0]), [
    `${type}/prod`,
    "Cluster/prod:",
    "IdentityLabelRule/ops",
  ]);
});
