// SPDX-License-Identifier: AGPL-3.0-or-later

// The plan of an adoption, as the server's own generator and risk check see it.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { differences } from "../../../talos/config/adoption/compare.ts";
import { identityOf } from "../../../talos/config/adoption/identity.ts";
import { type AdoptionPlan, planAdoption } from "../../../talos/config/adoption/plan.ts";
import { JOIN, machinesOf } from "../../../talos/config/adoption/testing.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { contractOf } from "../../../talos/config/contract.ts";
import { migrateConfig } from "../../../talos/config/convert/migration.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { generateConfig } from "../../../talos/config/generate/generate.ts";
import type { MachineType } from "../../../talos/config/generate/input.ts";
import { withBootSettings } from "../../../talos/config/generate/without_server.ts";
import { checkUserPatch } from "../../../talos/config/patch/forbidden.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { redactConfig } from "../../../talos/config/redact.ts";
import { type Bundle, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { findConfigRisks } from "../../safety/config_risk/config_risks.ts";
import { summarize } from "../../safety/config_risk/summary.ts";
import { generateAdopted, type LaterChange } from "./testing.ts";

const BUNDLE = await generateBundle({ contract: contractOf(1, 6), nowMs: Date.now() });
const ENDPOINT = "https://192.0.2.10:6443";
const GONE = { $patch: "delete" };

function configOf(
  machineType: MachineType,
  minor: number,
  patches: object[] = [],
  bundle = BUNDLE,
) {
  const base = generateConfig({
    ...{ bundle, clusterName: "prod", endpoint: ENDPOINT, kubernetesVersion: "1.34.1" },
    contract: contractOf(1, minor),
    machineType,
    options: { installDisk: "/dev/sda" },
  });
  return applyPatches(base, patches.map((patch) => JSON.stringify(patch)));
}

function document(kind: string, fields: object): object {
  return { apiVersion: "v1alpha1", kind, ...fields };
}

/** Plans the adoption, and asserts that the server generates what the machines run. */
function adopt(...configs: string[]): AdoptionPlan {
  return adoptOn("1.14.0", ...configs);
}

function adoptOn(talosVersion: string, ...configs: string[]): AdoptionPlan {
  const plan = planAdoption(machinesOf(configs, talosVersion), JOIN);
  deepStrictEqual(plan.blockers, []);
  for (const { stored } of plan.patches) checkUserPatch(stored);
  for (const machine of plan.machines) {
    const generated = loadConfig(generateAdopted(plan, machine));
    deepStrictEqual(differences(generated, loadConfig(machine.config)), []);
  }
  return plan;
}

function generateFirst(plan: AdoptionPlan, change?: LaterChange): string {
  ok(plan.machines[0]);
  return generateAdopted(plan, plan.machines[0], change);
}

function risksOf(plan: AdoptionPlan, change: LaterChange): string[] {
  const summaryOf = (text: string) => summarize(new TextEncoder().encode(text));
  const [applied, wanted] = [
    summaryOf(generateFirst(plan)),
    summaryOf(generateFirst(plan, change)),
  ];
  return findConfigRisks({ wanted, applied, controlPlanes: [applied] })
    .map(({ reason, isCertain }) => `${isCertain ? "refused" : "doubtful"}: ${reason.message}`);
}

const NEW_IDENTITY = [
  { cluster: { id: GONE, secret: GONE, discovery: GONE } },
  document("DiscoveryIdentityConfig", {
    clusterID: BUNDLE.cluster.id,
    clusterSecret: BUNDLE.cluster.secret,
  }),
];

function newEncryption(name: string, ...others: object[]): object[] {
  const keys = [{ name, secret: BUNDLE.secrets.secretboxEncryptionSecret }];
  const resources = [{ providers: [{ secretbox: { keys } }, ...others], resources: ["secrets"] }];
  return [
    { cluster: { secretboxEncryptionSecret: GONE } },
    document("KubeEtcdEncryptionConfig", { config: { resources } }),
  ];
}

Deno.test("each secret of a partly migrated cluster stays where its node has it", () => {
  const migrated = [...NEW_IDENTITY, ...newEncryption("key2", { identity: {} })];
  const plan = adopt(
    configOf("controlplane", 13, migrated),
    configOf("worker", 13, NEW_IDENTITY),
    configOf("worker", 13),
  );
  deepStrictEqual(plan.machines.map(({ layout }) => layout.join()), [
    "DiscoveryIdentityConfig,KubeEtcdEncryptionConfig+identity",
    "DiscoveryIdentityConfig,KubeEtcdEncryptionConfig+identity",
    "KubeEtcdEncryptionConfig+identity",
  ]);
  deepStrictEqual([...plan.secrets], []);
});

Deno.test("an adoption leaves a CA and a service account key of Talos 1.14 in v1alpha1", () => {
  const old = (role: MachineType) => Object(parseDocuments(configOf(role, 13))[0]?.value.cluster);
  const { ca, serviceAccount } = old("controlplane");
  const plan = adopt(
    configOf("controlplane", 14, [
      document("KubeAPIServerCAConfig", GONE),
      document("KubeServiceAccountConfig", GONE),
      { cluster: { ca, serviceAccount } },
    ]),
    configOf("worker", 14, [document("KubeAPIServerCAConfig", GONE), {
      cluster: { ca: old("worker").ca },
    }]),
  );
  deepStrictEqual([plan.contract, plan.patches], [contractOf(1, 14), []]);
  const annotations = {
    [SETTINGS.endpoint.key]: "https://new.example",
    [SETTINGS.issuer.key]: ENDPOINT,
  };
  // The issuer stays. But Talos reads it for such a key only from the endpoint in v1alpha1.
  deepStrictEqual(risksOf(plan, { annotations }), [
    "refused: KubeServiceAccountConfig is missing, and so is cluster.controlPlane.endpoint: " +
    "the control plane does not start after its next reboot",
  ]);
});

Deno.test("an etcd key that the server would rename stops the adoption", () => {
  const config = configOf("controlplane", 13, newEncryption("2026"));
  const [blocker] = planAdoption(machinesOf([config]), JOIN).blockers;
  match(blocker?.message ?? "", /^KubeEtcdEncryptionConfig must .* named key2/);
});

Deno.test("the role os:admin comes from the cluster's setting, never from a patch", () => {
  const access = { allowedRoles: ["os:admin", "os:reader"], allowedKubernetesNamespaces: ["up"] };
  const forms = [
    { machine: { features: { kubernetesTalosAPIAccess: { enabled: true, ...access } } } },
    document("KubeTalosAPIAccessConfig", access),
  ];
  for (const form of forms) {
    const plan = adopt(configOf("controlplane", 13, [form]), configOf("worker", 13));
    deepStrictEqual(plan.podAdmin, ["up"]);
    const removed = generateFirst(plan, { annotations: { [SETTINGS.podAdmin.key]: "remove" } });
    match(removed, /allowedRoles:\n +- os:reader\n *allowedKubernetesNamespaces/);
  }
});

Deno.test("credentials become secrets, or are at least not shown", () => {
  const manifest =
    "apiVersion: v1\nkind: Secret\nmetadata:\n  name: git\nstringData:\n  a: PLANTED-1\n";
  const tls = { clientIdentity: { crt: btoa("certificate"), key: btoa("PLANTED-2") } };
  const tailscale = document("ExtensionServiceConfig", {
    name: "tailscale",
    environment: ["TS_AUTHKEY=PLANTED-3", "TS_ROUTES=10.96.0.0/12"],
  });
  const plan = adopt(
    configOf("controlplane", 11, [tailscale, {
      cluster: {
        inlineManifests: [{ name: "git", contents: `kind: Namespace\n---\n${manifest}` }],
        extraManifestHeaders: { Authorization: "Bearer PLANTED-4" },
      },
    }]),
    configOf("worker", 11, [tailscale, {
      machine: {
        env: { https_proxy: "http://user:PLANTED-5@proxy:3128" },
        registries: { config: { r: { tls, auth: { username: "u", password: "PLANTED-6" } } } },
        files: [{
          path: "/var/a",
          op: "create",
          permissions: 384,
          content: "a = 1\ntoken = 'PLANTED-7'\n",
        }],
      },
    }]),
  );
  deepStrictEqual(Object.fromEntries(plan.secrets), {
    "adopted-ts-authkey": "PLANTED-3",
    "adopted-authorization": "Bearer PLANTED-4",
    "adopted-git": manifest.trim(),
    "adopted-token": "PLANTED-7",
    "adopted-url-password": "PLANTED-5",
    "adopted-password": "PLANTED-6",
  });
  const shown = plan.patches.map(({ shown }) => shown).join();
  match(shown, /TS_AUTHKEY=\$\(secret:adopted-ts-authkey\)\n +- TS_ROUTES=10/);
  ok(!shown.includes(tls.clientIdentity.key));
  const redacted = plan.machines.map((each) => redactConfig(generateAdopted(plan, each)));
  doesNotMatch([shown, ...plan.patches.map(({ stored }) => stored), ...redacted].join(), /PLANTED/);
  // Talos decodes this key from base64, so it stays in its patch, which the plan marks.
  strictEqual(plan.patches.filter(({ stored, shown }) => stored !== shown).length, 1);
});

const AESCBC: Bundle = {
  ...BUNDLE,
  secrets: {
    bootstrapToken: BUNDLE.secrets.bootstrapToken,
    aescbcEncryptionSecret: btoa("k".repeat(32)),
  },
};

Deno.test("a raised contract keeps every secret, and the patches for the old one", () => {
  const own = {
    machine: { network: { hostname: "one" }, features: { stableHostname: GONE, rbac: GONE } },
    cluster: { network: { cni: { name: "none" } }, apiServer: { disablePodSecurityPolicy: GONE } },
  };
  for (const bundle of [BUNDLE, AESCBC]) {
    const config = configOf("controlplane", 9, [own], bundle);
    const plan = planAdoption(machinesOf([config]), JOIN, contractOf(1, 9));
    for (const contract of ["v1.12", "v1.14", "v1.15"]) {
      const raised = generateFirst(plan, { contract });
      deepStrictEqual(identityOf(raised), identityOf(config));
      strictEqual(/aescbcEncryptionSecret: /.test(raised), bundle === AESCBC);
      strictEqual(/kind: KubeletConfig/.test(raised), contract !== "v1.12");
      strictEqual(configFacts(parseDocuments(raised)).hostname, "one");
      deepStrictEqual(risksOf(plan, { contract }), []);
    }
  }
});

Deno.test("a raised contract keeps the host name of a document", () => {
  const config = configOf("controlplane", 11, [
    { machine: { features: { stableHostname: GONE } } },
    document("HostnameConfig", { hostname: "one" }),
  ]);
  const plan = planAdoption(machinesOf([config]), JOIN, contractOf(1, 11));
  match(generateFirst(plan, { contract: "v1.12" }), /auto: \W?off\W?\nhostname: one/);
  strictEqual(adopt(config).contract, contractOf(1, 12));
});

Deno.test("moving the etcd key to its document passes the risk check", () => {
  const move = (kind: string) => ({ annotations: { [SETTINGS.secretDocuments.key]: kind } });
  const plan = adopt(configOf("controlplane", 13));
  deepStrictEqual(risksOf(plan, move("KubeEtcdEncryptionConfig+identity")), []);
  match(risksOf(plan, move("KubeEtcdEncryptionConfig")).join(), /^doubtful: .*key2, identity to/);
  match(
    risksOf(
      adopt(configOf("controlplane", 13, [], AESCBC)),
      move("KubeEtcdEncryptionConfig+identity"),
    ).join(),
    /^refused: .*from aescbc key1, identity to secretbox key1/,
  );
});

Deno.test("an AES-CBC key keeps its provider, also the one that Talos 1.14.0 gave it", () => {
  const config = configOf("controlplane", 14, [], AESCBC);
  match(config, /- aescbc:\n +keys:\n +- name: key1/);
  const old = configOf("controlplane", 13, [], AESCBC);
  const forms = {
    "KubeEtcdEncryptionConfig+aescbc": config,
    "KubeEtcdEncryptionConfig+aescbc+identity": migrateConfig(old).config,
    "KubeEtcdEncryptionConfig": config.replace("- aescbc:", "- secretbox:"),
  };
  for (const [form, running] of Object.entries(forms)) {
    const plan = adopt(running);
    deepStrictEqual([plan.layout.at(-1), plan.bundle.secrets], [form, AESCBC.secrets]);
  }
  const annotations = {
    [SETTINGS.secretDocuments.key]: "KubeEtcdEncryptionConfig+aescbc+identity",
  };
  deepStrictEqual(risksOf(adopt(old), { annotations }), []);
});

Deno.test("a cluster with etcd's documents is adopted, whichever contract it began with", () => {
  const flags = { extraArgs: { "election-timeout": "5000" } };
  const fresh = configOf("controlplane", 15, [document("EtcdMemberConfig", flags)]);
  const plan = adoptOn("1.15.0", fresh, configOf("worker", 15));
  deepStrictEqual([plan.contract, plan.layout.at(-1)], [contractOf(1, 15), "EtcdCAConfig"]);
  deepStrictEqual(plan.bundle.certs.etcd, BUNDLE.certs.etcd);
  const old = configOf("controlplane", 14, [{ cluster: { etcd: flags } }]);
  strictEqual(adoptOn("1.15.0", old).layout.includes("EtcdCAConfig"), false);
  const converted = adoptOn("1.15.0", migrateConfig(old, "1.15.0").config);
  deepStrictEqual(
    [converted.contract, converted.layout.at(-1)],
    [contractOf(1, 14), "EtcdCAConfig"],
  );
});

Deno.test("a cluster of contract 1.14 is adopted without its install section", () => {
  const config = configOf("controlplane", 14, [
    document("UnattendedInstallConfig", GONE),
    { machine: { install: { disk: "/dev/sda", wipe: false } } },
  ]);
  strictEqual(generateFirst(adopt(config)).includes("install:"), false);
});

Deno.test("an empty section of an adopted configuration stays", () => {
  adopt(
    configOf("controlplane", 14),
    configOf("worker", 14, [{ cluster: { controllerManager: {} } }]),
  );
});

Deno.test("a cluster whose workers have another server's host entries is adopted as it runs", () => {
  for (const minor of [11, 14]) {
    const route = { addresses: ["192.0.2.1", "192.0.2.2"], usesName: true };
    const complete = (type: MachineType) =>
      withBootSettings(
        configOf(type, minor),
        contractOf(1, minor),
        type === "worker" ? route : undefined,
      );
    const plan = planAdoption(machinesOf([complete("controlplane"), complete("worker")]), JOIN);
    deepStrictEqual([plan.blockers, plan.bootsWithoutServer], [[], true]);
    for (const machine of plan.machines) {
      const generated = generateAdopted(plan, machine, { controlPlanes: route.addresses });
      deepStrictEqual(differences(loadConfig(generated), loadConfig(machine.config)), []);
    }
  }
  strictEqual(
    adopt(configOf("controlplane", 13), configOf("worker", 13)).bootsWithoutServer,
    false,
  );
});

Deno.test("contract 1.15 gives KubePrism no readiness check that the old API servers refuse", () => {
  for (const [minor, isChecked] of [[13, false], [14, true]] as const) {
    const plan = adoptOn("1.15.0", configOf("controlplane", minor), configOf("worker", minor));
    for (const machine of plan.machines) {
      const raised = generateAdopted(plan, machine, { contract: "v1.15" });
      match(raised, /kind: KubePrismConfig\nport: 7445/);
      strictEqual(raised.includes("readinessCheck: true"), isChecked, `from 1.${minor}`);
    }
  }
});
