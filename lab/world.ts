// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state that emulated machines share instead of a network between them: the etcd and the
 * Kubernetes objects of each cluster, by cluster ID.
 *
 * @module
 */

import type { Interceptor } from "../lib/rpc/grpc/call_observer.ts";
import type { Service } from "../lib/rpc/grpc/service.ts";
import type { ConfigFacts } from "../talos/config/documents.ts";
import { issueMachineServerCertificate } from "../talos/config/secrets/certificates.ts";
import { CA_LIFETIME_MS, type CertificateAndKey, createCa } from "../talos/config/secrets/pki.ts";
import { EtcdCluster } from "./etcd/cluster.ts";
import type { KubernetesInterceptor } from "./kubernetes/messages.ts";
import { NodeTable } from "./kubernetes/node_table.ts";
import { ObjectTable } from "./kubernetes/objects.ts";
import type { EncodedSpec } from "./resources/resource_store.ts";
import { PodTable } from "./kubernetes/pod_table.ts";
import { createRealCluster, type RealCluster } from "./kubernetes/real/cluster.ts";
import type { RealKubernetes } from "./kubernetes/real/programs.ts";
import type { Site } from "./node/site.ts";
import { createSignal, type Signal } from "./signal.ts";
import { EtcdContent } from "./etcd/content.ts";
import { type DatabaseBackend, EtcdDatabases } from "./etcd/databases.ts";
import { hasPodNetwork } from "./kubernetes/cni.ts";

/** An entry of a discovery service. */
export interface DiscoveredMember {
  readonly spec: EncodedSpec;
  /** Only a control plane has them. */
  readonly apiServers: readonly { readonly host: string; readonly port: number }[];
}

/** The Kubernetes CAs of an API server, PEM. */
export interface ApiServerTrust {
  /** Its address and port. */
  readonly endpoint: string;
  /** Signs its serving certificate, and new kubelet certificates. */
  readonly issuingCa: string;
  /** Client certificates must be signed by one of these. */
  readonly acceptedCas: string;
}

/** A running machine, as the other machines of its cluster see it through its Talos API. */
export interface ClusterPeer {
  readonly address: string;
  readonly isControlPlane: boolean;
  hostname(): string;
  isHealthy(service: string): boolean;
  hasBooted(): boolean;
  /** Whether its firewall lets a new TCP connection in. */
  admits(source: string, port: number): boolean;
}

/** The Talos API of a machine for one set of roles. */
export interface MachineApi {
  readonly services: readonly Service[];
  /** Counts a call, and refuses it if the caller may not make it. */
  readonly admit: Interceptor;
}

/** The Talos API and trustd of a configured machine, for the other machines of its cluster. */
export interface PeerApi {
  isListening(): boolean;
  runsTrustd(): boolean;
  servedTo(roles: ReadonlySet<string>): MachineApi;
  facts(): ConfigFacts | undefined;
}

/** One emulated cluster. */
export interface ClusterWorld {
  /** Whether a control plane has deployed a pod network. */
  hasTalosCni?: boolean;
  readonly etcd: EtcdCluster;
  readonly content: EtcdContent;
  readonly databases: EtcdDatabases;
  /** Serves the Talos calls about databases in place of `databases`. */
  realDatabases?: DatabaseBackend;
  readonly nodes: NodeTable;
  readonly pods: PodTable;
  readonly objects: ObjectTable;
  /** For benchmarks, which serve more objects than the tables can hold. */
  intercept?: KubernetesInterceptor;
  /** The real control plane that replaces the emulated API, if its executables are available. */
  readonly real: RealCluster | undefined;
  /** Machines whose Kubernetes API answers, by machine ID. */
  readonly apiServers: Map<string, ApiServerTrust>;
  readonly machines: Set<ClusterPeer>;
  /** By the address of the machine. */
  readonly apis: Map<string, PeerApi>;
  /** The entries of the public discovery service by hostname, encoded once for all members. */
  readonly members: Map<string, DiscoveredMember>;
  /** Code that changes an entry of `members` must call these with its name. */
  readonly memberListeners: Set<(name: string) => void>;
  /** Fires at every change of etcd. */
  readonly changed: Signal;
}

/** All clusters of a fleet. */
export interface World {
  /** The site of real nodes, if machines run them. */
  readonly site: Site | undefined;
  /** Faults by a substring of a Kubernetes image name: the image is missing or does not start. */
  readonly faultyImages: Map<string, "missing" | "crashes">;
  /** The addresses of all machines, also of those that are off. */
  readonly addresses: Set<string>;
  /** Returns the cluster with an ID, and creates it on first use. */
  cluster(id: string): ClusterWorld;
  /** All clusters by ID. */
  clusters(): ReadonlyMap<string, ClusterWorld>;
  /**
   * The certificate that all machines use in maintenance mode. It authenticates nothing, and one
   * per machine would dominate the time to start a large fleet.
   */
  maintenanceCertificate(): Promise<CertificateAndKey>;
}

/** Creates a world without clusters. */
export function createWorld(nowMs: () => number = Date.now, kubernetes?: RealKubernetes): World {
  const clusters = new Map<string, ClusterWorld>();
  let certificate: Promise<CertificateAndKey> | undefined;
  return {
    site: kubernetes?.site,
    faultyImages: new Map(),
    addresses: new Set(),
    clusters: () => clusters,
    maintenanceCertificate: () => certificate ??= selfSigned(nowMs()),
    cluster: (id) => {
      const known = clusters.get(id);
      if (known !== undefined) return known;
      const changed = createSignal();
      const nodes = new NodeTable(nowMs);
      const real = kubernetes && createRealCluster(kubernetes, id, nodes);
      const objects = new ObjectTable();
      const content = new EtcdContent(nodes, objects, real);
      const databases = new EtcdDatabases(() => changed.fire(), nowMs);
      const etcd: EtcdCluster = new EtcdCluster({
        changed: () => {
          // Kubernetes objects are stored in etcd, so they are lost with it.
          if (!etcd.isBootstrapped()) content.clear();
          databases.keepOnly(etcd.members().map(({ id }) => id));
          changed.fire();
        },
      });
      const made: ClusterWorld = {
        etcd,
        content,
        databases,
        nodes,
        pods: new PodTable(nodes, nowMs, () => hasPodNetwork(made)),
        objects,
        real,
        apiServers: new Map(),
        machines: new Set(),
        apis: new Map(),
        members: new Map(),
        memberListeners: new Set(),
        changed,
      };
      clusters.set(id, made);
      return made;
    },
  };
}

/** A certificate that is signed by an untrusted CA. */
async function selfSigned(nowMs: number): Promise<CertificateAndKey> {
  const authority = await createCa({ kind: "ed25519", nowMs, organization: "talos" });
  return await issueMachineServerCertificate(authority, {
    nowMs,
    lifetimeMs: CA_LIFETIME_MS,
    dnsNames: ["maintenance-service.talos.dev"],
  });
}
