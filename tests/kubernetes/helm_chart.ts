// SPDX-License-Identifier: AGPL-3.0-or-later

/** Installs the Helm chart on a real API server, where no pod runs. @module */

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { ROOT } from "../../scripts/tree.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import { runProgram } from "../support/run_program.ts";

const CHART = `${ROOT}/deploy/helm/batuta`;
const REQUIRED = "image.repository=batuta,domain=batuta.example.org,stateKey.existingSecret=key";
const HIGH_AVAILABILITY = "replicas=2,tls.existingSecret=tls,config.state.kind=etcd," +
  "config.state.etcd.endpoints={http://etcd.example.org:2379}";

/** Writes an administrator's kubeconfig for an API server on loopback. */
export async function writeKubeconfig(
  file: string,
  port: number,
  ca: CertificateAndKey,
): Promise<void> {
  const options = { nowMs: Date.now(), lifetimeMs: 3_600_000 };
  const { crt, key } = await issueKubernetesAdminCertificate(ca, options);
  const server = `https://127.0.0.1:${port}`;
  const user = { "client-certificate-data": btoa(crt), "client-key-data": btoa(key) };
  const config = {
    clusters: [{ name: "a", cluster: { server, "certificate-authority-data": btoa(ca.crt) } }],
    users: [{ name: "a", user }],
    contexts: [{ name: "a", context: { cluster: "a", user: "a", namespace: "batuta" } }],
    "current-context": "a",
  };
  await Deno.writeTextFile(file, JSON.stringify(config), { mode: 0o600 });
}

/** Lints, installs and upgrades the chart in a namespace with the `restricted` Pod Security level. */
export async function installChart(
  home: string,
  port: number,
  ca: CertificateAndKey,
): Promise<void> {
  const env = { HOME: home, KUBECONFIG: `${home}/kubeconfig` };
  await writeKubeconfig(env.KUBECONFIG, port, ca);
  const helm = (...args: string[]) => runProgram("helm", args, { env });
  const kubectl = (...args: string[]) => runProgram("kubectl", args, { env });
  await helm("lint", "--strict", CHART, "--set", REQUIRED);
  await rejects(helm("template", CHART), /Set (?:domain|image|stateKey)/);
  await rejects(helm("template", CHART, "--set", `${REQUIRED},replicas=2`), /needs.* etcd/);
  await helm("install", "batuta", CHART, "--create-namespace", "--set", REQUIRED);
  await kubectl("label", "namespace", "batuta", "pod-security.kubernetes.io/enforce=restricted");
  await helm("upgrade", "batuta", CHART, "--set", `${REQUIRED},${HIGH_AVAILABILITY}`);
  const { items: [set, configMap] } = JSON.parse(
    await kubectl("get", "statefulset/batuta", "configmap/batuta", "-ojson"),
  );
  strictEqual(set.spec.updateStrategy.type, "OnDelete");
  strictEqual(parseConfig(configMap.data["batuta.yaml"]).state.kind, "etcd");
  // Create the pod as the StatefulSet controller would, so that admission checks it.
  const { spec } = set.spec.template;
  spec.volumes.push({ name: "data", persistentVolumeClaim: { claimName: "data-batuta-0" } });
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "batuta-0" }, spec };
  await Deno.writeTextFile(`${home}/pod.json`, JSON.stringify(pod));
  match(await kubectl("create", "-f", `${home}/pod.json`), /created/);
  await addServer(helm, kubectl);
}

type Tool = (...args: string[]) => Promise<string>;

async function addServer(helm: Tool, kubectl: Tool): Promise<void> {
  const values = `${REQUIRED},${HIGH_AVAILABILITY},extraServers.west.domain=west.example.org`;
  const refused = {
    "config.state.etcd.prefix=/batuta": /prefixes .* overlap/,
    "extraServers.west.config.state.etcd.prefix=/cosi": /prefixes .* overlap/,
    "extraServers.north.replicas=1": /its own domain/,
    "extraServers.North.domain=north.example.org": /lower-case/,
  };
  for (const [value, error] of Object.entries(refused)) {
    await rejects(helm("template", CHART, "--set", `${values},${value}`), error);
  }
  const get = async (name: string) => JSON.parse(await kubectl("get", name, "-ojson"));
  const before = await get("statefulset/batuta");
  await helm("upgrade", "batuta", CHART, "--set", values);
  deepStrictEqual((await get("statefulset/batuta")).spec, before.spec);
  const { spec } = await get("statefulset/batuta-west");
  strictEqual(spec.replicas, 2);
  strictEqual(spec.selector.matchLabels["app.kubernetes.io/instance"], "batuta-west");
  deepStrictEqual((await get("service/batuta-west")).spec.selector, spec.selector.matchLabels);
  const { state: { etcd }, machineApiAdvertisedUrl } = parseConfig(
    (await get("configmap/batuta-west")).data["batuta.yaml"],
  );
  deepStrictEqual([
    etcd.prefix,
    etcd.serverName,
    etcd.endpoints.length,
    machineApiAdvertisedUrl.host,
  ], ["/batuta/west", "west", 1, "west.example.org"]);
}
