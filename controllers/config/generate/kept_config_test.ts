// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { bundleToJson } from "../../../talos/config/secrets/bundle.ts";
import { storedPair } from "../../shared/rotation_steps.ts";
import { hashAttempt, hashUserInputs } from "./config_inputs.ts";
import { BUNDLE, factsOf, generateMember, type MemberInputs, textOf } from "./testing_member.ts";

const status = fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256: "a" });
const LABEL = "machine: {nodeLabels: {a: b}}";

/** What an older generator made of the same inputs. */
function older(text: string): string {
  return text.replace("diskQuotaSupport: true", "diskQuotaSupport: false");
}

/** The origin that the migration records. */
function migrated(inputs: MemberInputs): { inputsSha256: string } {
  return { inputsSha256: generateMember(inputs).spec.origin?.inputsSha256 ?? "" };
}

/** The configuration of an older release, after the first pass of this one. */
function upgraded(inputs: MemberInputs) {
  const data = new TextEncoder().encode(older(textOf(generateMember(inputs))));
  const current = fakeResource(ClusterMachineConfig, "m", { data, origin: migrated(inputs) });
  return generateMember({ ...inputs, status, current });
}

function secretsWith(certs: object, extraCerts = {}) {
  const bundle = { ...BUNDLE, certs: { ...BUNDLE.certs, ...certs } };
  const data = new TextEncoder().encode(bundleToJson(bundle));
  return fakeResource(ClusterSecret, "c", { data, extraCerts });
}

Deno.test("a running machine gets the server's own changes, and no correction with them", () => {
  const other = storedPair({ crt: BUNDLE.certs.etcd.crt, key: "" });
  const changes: MemberInputs[] = [
    {},
    { joinToken: "renewed" },
    { kubernetesVersion: "1.35.0" },
    { talos: "v1.14.1" },
    { installDisk: fakeResource(MachineInstallDiskStatus, "m", { disk: "/dev/vdb" }) },
    {
      balancer: fakeResource(LoadBalancerConfig, "c", {
        siderolinkEndpoint: "https://[fd00::1]:2",
      }),
    },
    { secrets: secretsWith({}, { os: other }) },
    { secrets: secretsWith({ k8s: BUNDLE.certs.k8sAggregator }, { k8s: other }) },
    { secrets: secretsWith({ os: BUNDLE.certs.etcd }) },
  ];
  for (const contract of ["v1.13", "v1.14"]) {
    for (const isWorker of [true, false]) {
      const inputs = { contract, isWorker };
      const first = upgraded(inputs);
      for (const change of changes) {
        const fresh = textOf(generateMember({ ...inputs, ...change }));
        const current = generateMember({ ...inputs, ...change, status, current: first });
        notStrictEqual(textOf(current), fresh);
        strictEqual(textOf(current), older(fresh), `${contract} ${Object.keys(change)}`);
        strictEqual(textOf(generateMember({ ...inputs, status, current })), textOf(first));
      }
    }
  }
});

Deno.test("a user's change brings the corrections, and its rollback takes them back", () => {
  const first = upgraded({});
  const annotations = { [SETTINGS.endpoint.key]: "https://k8s.example:6443" };
  const changes: MemberInputs[] = [
    { texts: [LABEL] },
    { contract: "v1.14" },
    { cluster: fakeResource(Cluster, "c", {}, { annotations }) },
    { cluster: fakeResource(Cluster, "c", { features: { diskEncryption: true } }) },
  ];
  for (const change of changes) {
    const changed = generateMember({ ...change, status, current: first });
    const current = generateMember({ ...change, status, current: changed });
    strictEqual(textOf(current), textOf(generateMember(change)));
    strictEqual(textOf(generateMember({ status, current })), textOf(first));
    const clusterMachineConfigSha256 = createHash("sha256").update(current.spec.data).digest("hex");
    const passed = fakeResource(ClusterMachineConfigStatus, "m", { clusterMachineConfigSha256 });
    const settled = generateMember({ ...change, status: passed, current });
    strictEqual(settled.spec.origin?.replaced.length, 0);
  }
});

Deno.test("a running machine keeps the search domains that an older release has appended", () => {
  const texts = ["a.test", "b.test"].map((name) =>
    `{apiVersion: v1alpha1, kind: ResolverConfig, searchDomains: {domains: [${name}]}}`
  );
  const fresh = textOf(generateMember({ texts }));
  const appended = fresh.replace(/^( *- )b\.test$/m, "$1a.test\n$&");
  ok(!fresh.includes("- a.test") && appended !== fresh);
  const stored = fakeResource(ClusterMachineConfig, "m", {
    data: new TextEncoder().encode(appended),
    origin: migrated({ texts }),
  });
  const current = generateMember({ texts, status, current: stored });
  strictEqual(textOf(current), appended);
  match(
    textOf(generateMember({ texts, status, current, kubernetesVersion: "1.35.0" })),
    /- a\.test/,
  );
});

Deno.test("a refused patch brings no correction, and neither does its removal", () => {
  const first = upgraded({});
  const current = generateMember({ texts: ["machine: {no: 1}"], status, current: first });
  ok(current.spec.generationError);
  const after = generateMember({ status, current });
  strictEqual(after.spec.generationError, "");
  strictEqual(textOf(after), textOf(first));
});

Deno.test("a patch that an older release refused waits for an edit", () => {
  const { data } = upgraded({}).spec;
  const machine = fakeResource(ClusterMachine, "m", { kubernetesVersion: "1.34.1" });
  const origin = { refusedSha256: hashAttempt(machine, factsOf({ texts: [LABEL] })) };
  let current = fakeResource(ClusterMachineConfig, "m", {
    data,
    generationError: "refused",
    origin,
  });
  for (const joinToken of ["first", "renewed"]) {
    current = generateMember({ texts: [LABEL], joinToken, status, current });
    strictEqual(current.spec.data, data);
    match(current.spec.generationError, /^refused; [^;]* next edit[^;]*$/);
  }
  strictEqual(generateMember({ texts: [`${LABEL} #`], status, current }).spec.generationError, "");
});

Deno.test("a machine that has no configuration yet gets the corrections at once", () => {
  strictEqual(textOf(generateMember({ current: upgraded({}) })), textOf(generateMember({})));
});

Deno.test("the stored hash of user inputs is the same in every release", () => {
  const cluster = fakeResource(Cluster, "c", { features: { diskEncryption: true } });
  strictEqual(
    hashUserInputs(factsOf({ cluster, texts: [LABEL] })),
    "469fb674a2c7ec3f0f4422e45ba6cb01bbe214ab35af9ed3f63359ff54e69314",
  );
});

Deno.test("another order of documents is a change only where Talos reads the order", () => {
  const document = (fields: string) => `{apiVersion: v1alpha1, ${fields}}`;
  const texts = [
    ...["a", "b"].map((name) => `kind: ExtensionServiceConfig, name: ${name}, environment: [A=b]`),
    "kind: WatchdogTimerConfig, device: /dev/watchdog0",
  ].map(document);
  const first = generateMember({ texts });
  const reversed = { texts: texts.toReversed(), status };
  notStrictEqual(textOf(generateMember(reversed)), textOf(first));
  const current = generateMember({ ...reversed, current: first });
  strictEqual(textOf(current), textOf(first));
  strictEqual(textOf(generateMember({ ...reversed, current })), textOf(first));
  const changed = generateMember({ texts: [...reversed.texts, LABEL], status, current });
  match(textOf(changed), / a: b/);
  strictEqual(textOf(generateMember({ ...reversed, current: changed })), textOf(first));

  const aliases = ["a", "b"].map((name) =>
    document(`kind: LinkAliasConfig, name: ${name}, selector: {match: "true"}`)
  );
  const before = generateMember({ texts: aliases });
  const after = generateMember({ texts: aliases.toReversed(), status, current: before });
  match(textOf(after), /name: b\n[^]*name: a\n/);
});
