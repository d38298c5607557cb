// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the documents of Talos 1.14 whose absence Talos accepts, and then fails on. @module */

import { MOVES } from "../../../talos/config/convert/moves.ts";
import { documentType } from "../../../talos/config/schema/schema.ts";
import { type Documents, isControlPlane, mainValueOf, valueOf } from "./fields.ts";
import type { UnusableValue } from "./values.ts";

const NO_KUBELET = "the kubelet does not start after the next reboot";
const NO_CONTROL_PLANE = "the control plane does not start after its next reboot";
const NO_API_SERVER = "kube-apiserver does not start";

/** Each kind with the v1alpha1 fields that together replace it. */
const OF_ALL_NODES = {
  KubeNetworkConfig: ["cluster.network"],
  KubeClusterConfig: ["cluster.controlPlane.endpoint"],
  KubeAPIServerCAConfig: ["cluster.ca"],
};
const OF_CONTROL_PLANES = {
  KubeAggregatorCAConfig: ["cluster.aggregatorCA"],
  // Talos takes the issuer only from the old endpoint. Without it, 1.14.0 panics.
  KubeServiceAccountConfig: ["cluster.serviceAccount", "cluster.controlPlane.endpoint"],
};

const CONTROL_PLANE_COMPONENTS = {
  KubeAPIServerConfig: "kube-apiserver",
  KubeControllerManagerConfig: "kube-controller-manager",
  KubeSchedulerConfig: "kube-scheduler",
  KubeProxyConfig: "kube-proxy",
};

const AUTHORIZERS = {
  Node: "kubelets lose their access to the API",
  RBAC: "controllers, service accounts and users lose their access to the API",
};

function missing(kind: string, problem: string, loss: string, isCertain: boolean): UnusableValue {
  const advice = `add ${kind}: "batuta config generate" and "batuta config convert" write it`;
  return { path: kind, problem, loss, isCertain, advice };
}

function hasKind(documents: Documents, wanted: string): boolean {
  return documents.some(({ kind }) => kind === wanted);
}

function findRequired(
  written: Documents,
  kinds: Readonly<Record<string, readonly string[]>>,
  loss: string,
): UnusableValue[] {
  return Object.entries(kinds).flatMap(([kind, fields]) => {
    const absent = fields.find((field) => !mainValueOf(written, field));
    if (absent === undefined || hasKind(written, kind)) return [];
    return missing(kind, `is missing, and so is ${absent}`, loss, true);
  });
}

/** An absent document does not turn a component off. */
function findUnpinned(
  documents: Documents,
  components: Readonly<Record<string, string>>,
): UnusableValue[] {
  return Object.entries(components).flatMap(([kind, name]) => {
    const isOff = valueOf(documents, kind, "enabled") === false;
    if (isOff || valueOf(documents, kind, "image")) return [];
    const field = MOVES.find((move) => move.kind === kind && move.to === "image")?.from;
    const loss = `Talos runs ${name} in its own default version, whatever the cluster has`;
    return missing(kind, `is missing, and so is ${field}`, loss, false);
  });
}

/** Only the v1alpha1 form of the API server implies its authentication and its authorizers. */
function findAccessDocuments(written: Documents): UnusableValue[] {
  if (!hasKind(written, "KubeAPIServerConfig")) return [];
  const problem = "is missing beside KubeAPIServerConfig";
  const absent = ["KubeAuthenticationConfig", "KubeAuthorizerConfig"]
    .filter((kind) => !hasKind(written, kind));
  const types = written.filter(({ kind }) => kind === "KubeAuthorizerConfig")
    .map(({ value }) => value.type);
  return [
    ...absent.map((kind) => missing(kind, problem, NO_API_SERVER, true)),
    ...Object.entries(AUTHORIZERS).filter(([type]) => types.length > 0 && !types.includes(type))
      .map(([type, loss]) =>
        missing("KubeAuthorizerConfig", `of the type ${type} ${problem}`, loss, false)
      ),
  ];
}

/** Only `cluster.etcd` implies a member. */
function findEtcdMember(written: Documents): UnusableValue[] {
  return hasKind(written, "EtcdCAConfig") && !hasKind(written, "EtcdMemberConfig")
    ? [missing("EtcdMemberConfig", "is missing beside EtcdCAConfig", "etcd does not run", true)]
    : [];
}

/**
 * Checks a whole configuration that has a Kubernetes document of Talos 1.14.
 *
 * @param documents The normalized form of `written`.
 */
export function findMissingDocuments(written: Documents, documents: Documents): UnusableValue[] {
  const hasNewForm = written.some(({ kind }) =>
    kind.startsWith("Kube") && (documentType(kind)?.since ?? 0) >= 14
  );
  if (!hasNewForm || !mainValueOf(written, "machine.ca")) return [];
  return [
    ...findRequired(written, OF_ALL_NODES, NO_KUBELET),
    ...findUnpinned(documents, { KubeletConfig: "the kubelet" }),
    ...isControlPlane(written)
      ? [
        ...findRequired(written, OF_CONTROL_PLANES, NO_CONTROL_PLANE),
        ...findUnpinned(documents, CONTROL_PLANE_COMPONENTS),
        ...findAccessDocuments(written),
        ...findEtcdMember(written),
      ]
      : [],
  ];
}
