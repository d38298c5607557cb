// SPDX-License-Identifier: AGPL-3.0-or-later

/** The config patches that the steps roll out, in the form that each Talos version reads. @module */

import { stringify } from "yaml";
import { talosMinor } from "../../lib/lang/version.ts";
import type { MachineSet } from "./cluster.ts";

/** The documents of a patch. */
export interface PatchContent {
  readonly documents: readonly object[];
  /** The documents for clusters created before Talos 1.14, if they differ. */
  readonly legacy?: readonly object[];
}

/** A patch that harms every machine that gets it. */
export interface BadPatch {
  readonly name: string;
  /** Absent for the whole cluster. */
  readonly set?: MachineSet;
  /** The number of machines without which the patch is harmless. */
  readonly machines?: number;
  /** A text that only a configuration with this patch contains. */
  readonly marker: string;
  /** What the refusal, or the explanation of the stopped rollout, must say. */
  readonly cause: RegExp;
  readonly content: PatchContent;
}

/** The YAML of a patch for a cluster that was created with a Talos version. */
export function renderPatch(
  { documents, legacy = documents }: PatchContent,
  talos: string,
): string {
  return (talosMinor(talos) >= 14 ? documents : legacy).map((each) => stringify(each)).join(
    "---\n",
  );
}

function document(kind: string, fields: object): object {
  return { apiVersion: "v1alpha1", kind, ...fields };
}

/** Sets a flag of the kubelet. */
export function kubeletFlag(name: string, value: string): Required<PatchContent> {
  const kubelet = { extraArgs: { [name]: value } };
  return { documents: [document("KubeletConfig", kubelet)], legacy: [{ machine: { kubelet } }] };
}

/** Sets a flag of kube-apiserver. */
export function apiServerFlag(name: string, value: string): Required<PatchContent> {
  const apiServer = { extraArgs: { [name]: value } };
  return {
    documents: [document("KubeAPIServerConfig", apiServer)],
    legacy: [{ cluster: { apiServer } }],
  };
}

const BAD_VALUE = "no-such-value";
const CRASHING_API_SERVER = apiServerFlag("log-flush-frequency", BAD_VALUE);
const NEEDS_REBOOT = { machine: { env: { BATUTA_ACCEPTANCE: "true" } } };

/** Crashes kube-apiserver without a reboot. */
export const BAD_API_SERVER: BadPatch = {
  name: "bad-api",
  set: "control-planes",
  marker: BAD_VALUE,
  cause: /kube-apiserver/,
  content: CRASHING_API_SERVER,
};

/** Crashes kube-apiserver after a reboot, which `machine.env` requires. */
export const BAD_API_SERVER_WITH_REBOOT: BadPatch = {
  ...BAD_API_SERVER,
  name: "bad-api-reboot",
  content: {
    documents: [NEEDS_REBOOT, ...CRASHING_API_SERVER.documents],
    legacy: [{ ...NEEDS_REBOOT, ...CRASHING_API_SERVER.legacy[0] }],
  },
};

/** Crashes the kubelet of workers. */
export const BAD_KUBELET: BadPatch = {
  name: "bad-worker",
  set: "workers",
  marker: BAD_VALUE,
  cause: /kubelet/,
  content: kubeletFlag("log-flush-frequency", BAD_VALUE),
};

/** The field is `omitStages`. Talos fails to render the policy, and keeps the old API server running. */
const AUDIT_POLICY = {
  apiVersion: "audit.k8s.io/v1",
  kind: "Policy",
  rules: [{ level: "Metadata", omitStage: ["RequestReceived"] }],
};

const SUBNETS = { serviceSubnets: ["10.112.0.0/12"] };

/** Talos has no systemd, so runc cannot start any new container. */
const SYSTEMD_CGROUP = `[plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc.options]
  SystemdCgroup = true
`;

/** Closed ports of the machine itself, so that no request leaves it. */
const DEAD_MIRROR = "http://127.0.0.1:9";
const DEAD_NAMESERVER = "127.0.0.99";

/** Patches whose damage appears only at the next boot, connection or container start. */
export const DEFERRED_FAILURES: readonly BadPatch[] = [{
  name: "bad-audit-policy",
  set: "control-planes",
  marker: "omitStage:",
  cause: /audit|render/i,
  content: {
    documents: [document("KubeAuditPolicyConfig", { configuration: AUDIT_POLICY })],
    legacy: [{ cluster: { apiServer: { auditPolicy: AUDIT_POLICY } } }],
  },
}, {
  name: "bad-service-subnet",
  marker: "10.112.0.0/12",
  cause: /service subnet/i,
  content: {
    documents: [document("KubeNetworkConfig", SUBNETS)],
    legacy: [{ cluster: { network: SUBNETS } }],
  },
}, {
  name: "bad-firewall",
  machines: 3,
  marker: "acceptance-without-etcd",
  cause: /firewall/i,
  content: {
    documents: [
      document("NetworkDefaultActionConfig", { ingress: "block" }),
      document("NetworkRuleConfig", {
        name: "acceptance-without-etcd",
        portSelector: { ports: [6443, 50000, 50001], protocol: "tcp" },
        ingress: [{ subnet: "0.0.0.0/0" }, { subnet: "::/0" }],
      }),
    ],
  },
}, {
  name: "bad-registry-mirror",
  marker: DEAD_MIRROR,
  cause: /pull|mirror|registry/i,
  content: {
    documents: [
      document("RegistryMirrorConfig", {
        name: "registry.k8s.io",
        endpoints: [{ url: DEAD_MIRROR }],
        skipFallback: true,
      }),
    ],
    legacy: [{
      machine: {
        registries: {
          mirrors: { "registry.k8s.io": { endpoints: [DEAD_MIRROR], skipFallback: true } },
        },
      },
    }],
  },
}, {
  name: "bad-containerd",
  marker: "SystemdCgroup",
  cause: /container|cgroup|kubelet|kube-apiserver/i,
  content: {
    documents: [
      document("CRICustomizationConfig", { name: "acceptance", content: SYSTEMD_CGROUP }),
    ],
    legacy: [{
      machine: {
        files: [{
          op: "create",
          path: "/etc/cri/conf.d/20-customization.part",
          content: SYSTEMD_CGROUP,
        }],
      },
    }],
  },
}, {
  name: "bad-nameserver",
  marker: DEAD_NAMESERVER,
  cause: /nameserver|resolv|DNS|lookup/i,
  content: {
    documents: [document("ResolverConfig", { nameservers: [{ address: DEAD_NAMESERVER }] })],
    legacy: [{ machine: { network: { nameservers: [DEAD_NAMESERVER] } } }],
  },
}];
