// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps that move a whole configuration into documents. Each writes out what only the v1alpha1
 * form implies, so that Talos does the same afterwards.
 *
 * @module
 */

import { MAIN_KIND } from "../schema/schema.ts";
import { pemFromBase64 } from "../secrets/pem.ts";
import { pick, pickList, pickText } from "../validate/checks.ts";
import { type Draft, isControlPlane, put, read, removeKind, take } from "./draft.ts";
import { ADDITIVE_MOVES, ADMISSION_KIND, LISTS, MOVES } from "./moves.ts";
import { toDocuments } from "./to_documents.ts";

/** Settings that move together, or not at all. */
export interface MigrationStep {
  /** The newest of the documents that it writes. */
  readonly kind: string;
  /** The v1alpha1 fields and sections of which nothing may remain. */
  readonly fields: readonly string[];
  /** The first minor version of Talos that has the settings, if later than that of the kind. */
  readonly since?: number;
  /** Returns why the documents would have another effect. The draft is then discarded. */
  move(draft: Draft): string | void;
}

function moveTo(draft: Draft, ...kinds: string[]): void {
  toDocuments(draft, new Set(kinds));
}

function plainStep(kind: string, ...fields: string[]): MigrationStep {
  return { kind, fields, move: (draft) => moveTo(draft, kind) };
}

function takePem(draft: Draft, path: string): string {
  return pemFromBase64(String(take(draft, path) ?? ""));
}

/** Only host DNS needs Talos 1.14, so it must not hold back the name servers. */
function moveNameServers(draft: Draft): void {
  const hostDns = take(draft, "machine.features.hostDNS");
  moveTo(draft, "ResolverConfig");
  if (hostDns !== undefined) put(draft, MAIN_KIND, "machine.features.hostDNS", hostDns);
}

function moveDiscovery(draft: Draft): string | void {
  const discovery = read(draft, "cluster.discovery");
  if (pick(discovery, "enabled") && !pick(discovery, "registries.kubernetes.disabled")) {
    return "the Kubernetes registry is on, and has no document";
  }
  moveTo(draft, "DiscoveryServiceConfig");
}

function moveKubelet(draft: Draft): string | void {
  if (!read(draft, "machine.kubelet.disableManifestsDirectory")) {
    return "KubeletConfig would stop the static pods in /etc/kubernetes/manifests; " +
      "if there are none, set disableManifestsDirectory: true";
  }
  moveTo(draft, "KubeletConfig", "KubeCredentialProviderConfig");
}

function moveNetwork(draft: Draft): void {
  const defaults = {
    dnsDomain: "cluster.local",
    podSubnets: ["10.244.0.0/16"],
    serviceSubnets: ["10.96.0.0/12"],
  };
  for (const [field, value] of Object.entries(defaults)) {
    const path = `cluster.network.${field}`;
    if (!read(draft, path)) put(draft, MAIN_KIND, path, value);
  }
  moveTo(draft, "KubeNetworkConfig", "KubeFlannelCNIConfig");
  if (!isControlPlane(draft)) removeKind(draft, "KubeFlannelCNIConfig");
}

function moveAuthorizers(draft: Draft): void {
  const kind = "KubeAuthorizerConfig";
  const listed = [take(draft, "cluster.apiServer.authorizationConfig") ?? []].flat();
  const own = [...draft.values()].filter((each) => each.kind === kind).map(({ value }) => value);
  const authorizers: unknown[] = own.length > 0 ? own : listed;
  for (const [at, type] of ["Node", "RBAC"].entries()) {
    if (authorizers.some((each) => pick(each, "type") === type)) continue;
    authorizers.splice(at, 0, { type, name: type.toLowerCase() });
  }
  removeKind(draft, kind);
  for (const each of authorizers) {
    for (const field of ["type", "webhook"]) {
      const value = pick(each, field);
      if (value !== undefined) put(draft, kind, field, value, pickText(each, "name"));
    }
  }
}

function moveApiServer(draft: Draft): string | void {
  const kind = "KubeAuthenticationConfig";
  if (draft.has(kind)) return `Talos ignores ${kind} now, and would then use it`;
  const flag = take(draft, "cluster.apiServer.extraArgs.anonymous-auth");
  put(draft, kind, "configuration.anonymous.enabled", /^(?:t|true|1)$/i.test(String(flag)));
  moveAuthorizers(draft);
  moveTo(draft, "KubeAPIServerConfig", ADMISSION_KIND, "KubeAuditPolicyConfig");
  // The probes need anonymous access, and the v1alpha1 form has none of them.
  put(draft, "KubeAPIServerConfig", "startupProbes", false);
}

/** The v1alpha1 form takes the issuer of tokens from its own endpoint, so both move together. */
function moveEndpoint(draft: Draft): void {
  const endpoint = take(draft, "cluster.controlPlane.endpoint");
  const name = take(draft, "cluster.clusterName");
  if (endpoint === undefined) return;
  put(draft, "KubeClusterConfig", "clusterName", name ?? "");
  put(draft, "KubeClusterConfig", "endpoint", endpoint);
  const key = takePem(draft, "cluster.serviceAccount.key");
  if (key === "" || !isControlPlane(draft)) return;
  put(draft, "KubeServiceAccountConfig", "issuer.privateKey", key);
  put(draft, "KubeServiceAccountConfig", "issuer.issuerURL", endpoint);
}

function authorityStep(kind: string, field: string, accepted?: string): MigrationStep {
  const move = (draft: Draft): void => {
    const [cert, key] = [takePem(draft, `${field}.crt`), takePem(draft, `${field}.key`)];
    const others = [accepted && take(draft, accepted) || []].flat()
      .map((each) => pemFromBase64(pickText(each, "crt")));
    if (key !== "") put(draft, kind, "issuingCA", { cert, key });
    const trusted = [...key === "" && cert !== "" ? [cert] : [], ...others];
    if (trusted.length > 0) put(draft, kind, "acceptedCAs", trusted);
  };
  return { kind, fields: accepted ? [field, accepted] : [field], move };
}

/** etcd stores the provider and the name of the key with each Secret. */
function moveEncryption(draft: Draft): void {
  const map = (entries: object) => new Map(Object.entries(entries));
  const providers = Object.entries({ secretbox: "key2", aescbc: "key1" }).flatMap(
    ([provider, name]) => {
      const secret = take(draft, `cluster.${provider}EncryptionSecret`);
      return secret ? [map({ [provider]: map({ keys: [map({ name, secret })] }) })] : [];
    },
  );
  put(draft, "KubeEtcdEncryptionConfig", "config.resources", [
    map({ providers: [...providers, map({ identity: map({}) })], resources: ["secrets"] }),
  ]);
}

function moveIdentity(draft: Draft): void {
  put(draft, "DiscoveryIdentityConfig", "clusterID", take(draft, "cluster.id") ?? "");
  put(draft, "DiscoveryIdentityConfig", "clusterSecret", take(draft, "cluster.secret") ?? "");
}

/** Without an EtcdMemberConfig, even an empty one, Talos runs no etcd. */
function moveEtcd(draft: Draft): void {
  authorityStep("EtcdCAConfig", "cluster.etcd.ca").move(draft);
  put(draft, "EtcdMemberConfig", "kind", "EtcdMemberConfig");
  moveTo(draft, "EtcdMemberConfig");
}

const BOTH_FORMS = "a document has such settings too; merge them by hand";

const ADDITIVE_STEPS = ADDITIVE_MOVES.filter(({ to }) => to === "params").map((
  { kind, from, to },
): MigrationStep => ({
  kind,
  fields: [from],
  move: (draft) => draft.has(kind) ? BOTH_FORMS : put(draft, kind, to, take(draft, from)),
}));

const LIST_STEPS = Object.entries(LISTS).filter(([kind]) => kind !== ADMISSION_KIND).map((
  [kind, [list, fields]],
): MigrationStep => ({
  kind,
  fields: [list],
  move(draft) {
    for (const item of pickList({ items: take(draft, list) }, "items")) {
      const name = pickText(item, "name");
      if (draft.has(`${kind}/${name}`)) return `two items have the name "${name}"`;
      for (const [own, old] of Object.entries(fields)) {
        if (pick(item, old) !== undefined) put(draft, kind, own, pick(item, old), name);
      }
    }
  },
}));

function fieldsOf(kind: string): string[] {
  return MOVES.filter((move) => move.kind === kind).map(({ from }) => from);
}

/** In their order. */
export const MIGRATION_STEPS: readonly MigrationStep[] = [
  plainStep("HostnameConfig", "machine.network.hostname", "machine.features.stableHostname"),
  {
    kind: "ResolverConfig",
    fields: fieldsOf("ResolverConfig").filter((field) => field.startsWith("machine.network.")),
    move: moveNameServers,
  },
  { ...plainStep("ResolverConfig", "machine.features.hostDNS"), since: 14 },
  plainStep("TimeSyncConfig", "machine.time"),
  plainStep("KubeSpanConfig", "machine.network.kubespan"),
  ...ADDITIVE_STEPS,
  { kind: "DiscoveryServiceConfig", fields: ["cluster.discovery"], move: moveDiscovery },
  { kind: "DiscoveryIdentityConfig", fields: ["cluster.id", "cluster.secret"], move: moveIdentity },
  {
    kind: "KubeClusterConfig",
    fields: ["cluster.controlPlane.endpoint", "cluster.clusterName", "cluster.serviceAccount"],
    move: moveEndpoint,
  },
  plainStep(
    "KubeNodeConfig",
    ...fieldsOf("KubeNodeConfig"),
    "cluster.allowSchedulingOnControlPlanes",
    "cluster.allowSchedulingOnMasters",
  ),
  { kind: "KubeletConfig", fields: ["machine.kubelet"], move: moveKubelet },
  { kind: "KubeNetworkConfig", fields: ["cluster.network"], move: moveNetwork },
  plainStep("KubePrismConfig", "machine.features.kubePrism"),
  authorityStep("KubeAPIServerCAConfig", "cluster.ca", "cluster.acceptedCAs"),
  authorityStep("KubeAggregatorCAConfig", "cluster.aggregatorCA"),
  {
    kind: "KubeEtcdEncryptionConfig",
    fields: ["cluster.secretboxEncryptionSecret", "cluster.aescbcEncryptionSecret"],
    move: moveEncryption,
  },
  {
    kind: "KubeAPIServerConfig",
    fields: ["cluster.apiServer", "cluster.controlPlane.localAPIServerPort"],
    move: moveApiServer,
  },
  plainStep(
    "KubeControllerManagerConfig",
    "cluster.controllerManager",
    "machine.controlPlane.controllerManager",
  ),
  plainStep("KubeSchedulerConfig", "cluster.scheduler", "machine.controlPlane.scheduler"),
  plainStep("KubeProxyConfig", "cluster.proxy"),
  plainStep("KubeCoreDNSConfig", "cluster.coreDNS"),
  plainStep("KubeTalosAPIAccessConfig", "machine.features.kubernetesTalosAPIAccess"),
  { kind: "EtcdCAConfig", fields: ["cluster.etcd"], move: moveEtcd },
  ...LIST_STEPS,
];
