// SPDX-License-Identifier: AGPL-3.0-or-later

/** The input options for generating a machine configuration. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { kubernetesRepository } from "../../../lib/lang/distribution.ts";
import type { Bundle } from "../secrets/bundle.ts";
import type { Contract } from "../contract.ts";
import { checkNames, type ValueForm } from "../known_names.ts";
import { pairToBase64, pemToBase64 } from "../secrets/pem.ts";

/** The two roles of a machine in a cluster. */
export type MachineType = "controlplane" | "worker";

/** Everything that a configuration depends on. */
export interface GenerateInput {
  readonly bundle: Bundle;
  readonly clusterName: string;
  /** URL of the Kubernetes API, as machines reach it. */
  readonly endpoint: string;
  /** The first Kubernetes version of the cluster, without `v`. */
  readonly kubernetesVersion: string;
  readonly contract: Contract;
  readonly machineType: MachineType;
  readonly options?: GenerateOptions;
}

/** Deviations from the contract's defaults. */
export interface GenerateOptions {
  readonly installDisk?: string;
  readonly installImage?: string;
  readonly installExtraKernelArgs?: readonly string[];
  /** From 1.14 on: leave out the document that makes a machine install itself. */
  readonly skipUnattendedInstallConfig?: boolean;
  readonly additionalSubjectAltNames?: readonly string[];
  readonly allowSchedulingOnControlPlanes?: boolean;
  readonly dnsDomain?: string;
  readonly localAPIServerPort?: number;
  /** Port of KubePrism; 0 turns it off, absence means the contract's default. */
  readonly kubePrismPort?: number;
  readonly sysctls?: Readonly<Record<string, string>>;
  readonly customCNIURL?: string;
  /** Registry host to the endpoints of its mirrors. */
  readonly registryMirrors?: Readonly<Record<string, readonly string[]>>;
  /** Registry host to its CA certificate, as PEM. */
  readonly registryCACerts?: Readonly<Record<string, string>>;
  readonly registryInsecureSkipVerify?: readonly string[];
  readonly debug?: boolean;
  readonly clusterDiscovery?: boolean;
  /** URL of the discovery service, instead of upstream's. */
  readonly discoveryEndpoint?: string;
  /** Registry and path of the five Kubernetes images, instead of upstream's. */
  readonly kubernetesRegistry?: string;
  /** Turns forwarding on for contracts below 1.8, which leave it off. */
  readonly hostDNSForwardKubeDNSToHost?: boolean;
  readonly kubeSpanEnabled?: boolean;
}

const OPTION_FORMS: Readonly<Record<keyof GenerateOptions, ValueForm>> = {
  installDisk: "a string",
  installImage: "a string",
  installExtraKernelArgs: "a list of strings",
  skipUnattendedInstallConfig: "true or false",
  additionalSubjectAltNames: "a list of strings",
  allowSchedulingOnControlPlanes: "true or false",
  dnsDomain: "a string",
  localAPIServerPort: "a number",
  kubePrismPort: "a number",
  sysctls: "a mapping of strings",
  customCNIURL: "a string",
  registryMirrors: "a mapping of lists",
  registryCACerts: "a mapping of strings",
  registryInsecureSkipVerify: "a list of strings",
  debug: "true or false",
  clusterDiscovery: "true or false",
  discoveryEndpoint: "a string",
  kubernetesRegistry: "a string",
  hostDNSForwardKubeDNSToHost: "true or false",
  kubeSpanEnabled: "true or false",
};

/**
 * Checks options that came as JSON.
 *
 * @throws CodedError `invalidArgument` that lists all problems.
 */
export function checkOptions(options: object): void {
  checkNames("options", options, OPTION_FORMS);
}

/**
 * Checks the endpoint and the Kubernetes version, without which the configuration is unusable.
 *
 * @throws CodedError `invalidArgument` that lists all problems.
 */
export function checkInput({ endpoint, kubernetesVersion }: GenerateInput): void {
  const problems: string[] = [];
  if (hostOf(endpoint) === "" || /\s/.test(endpoint)) {
    problems.push(
      `the endpoint must be a URL such as https://192.0.2.1:6443: got "${endpoint}"`,
    );
  }
  if (!/^\d+\.\d+\.\d+(?:[-+].+)?$/.test(kubernetesVersion)) {
    problems.push(
      `the Kubernetes version must be one such as 1.34.1: got "${kubernetesVersion}"`,
    );
  }
  if (problems.length === 0) return;
  throw new CodedError("invalidArgument", `Cannot generate configuration: ${problems.join("; ")}`);
}

/** The image of a Kubernetes component, such as `kubelet`. */
export function componentImage(input: GenerateInput, component: string): string {
  const repository = kubernetesRepository(input.options?.kubernetesRegistry ?? "", component);
  return `${repository}:v${input.kubernetesVersion}`;
}

/** Default port of the in-cluster balancer for the Kubernetes API. */
export const KUBE_PRISM_PORT = 7445;

/** Label that keeps control planes out of cloud balancers. */
export const EXCLUDE_LABEL = "node.kubernetes.io/exclude-from-external-load-balancers";

/** A CA certificate and key as the configuration stores them: base64 of PEM. */
export type StoredPair = { readonly crt: string; readonly key: string };

/** The bundle's certificates in the form of the configuration. */
export interface StoredCerts {
  readonly etcd: StoredPair;
  readonly k8s: StoredPair;
  readonly k8sAggregator: StoredPair;
  readonly os: StoredPair;
  readonly serviceAccountKey: string;
}

/** Encodes a bundle's certificates for one configuration. */
export function storedCertsOf({ certs }: Bundle): StoredCerts {
  return {
    etcd: pairToBase64(certs.etcd),
    k8s: pairToBase64(certs.k8s),
    k8sAggregator: pairToBase64(certs.k8sAggregator),
    os: pairToBase64(certs.os),
    serviceAccountKey: pemToBase64(certs.k8sServiceAccount.key),
  };
}

const IPV4_NETWORKS = { podSubnets: ["10.244.0.0/16"], serviceSubnets: ["10.96.0.0/12"] } as const;
const IPV6_NETWORKS = {
  podSubnets: ["fc00:db8:10::/56"],
  serviceSubnets: ["fc00:db8:20::/112"],
} as const;

/** The default subnets. They are IPv6 only if the endpoint is a bare IPv6 address, not a URL. */
export function defaultNetworks(endpoint: string): {
  readonly podSubnets: readonly string[];
  readonly serviceSubnets: readonly string[];
} {
  const isAddress = /^[0-9a-fA-F:.%]+$/.test(endpoint) && URL.canParse(`http://[${endpoint}]/`);
  return isAddress ? IPV6_NETWORKS : IPV4_NETWORKS;
}

/** The host of a URL without port and brackets; empty if the text is not a URL. */
export function hostOf(url: string): string {
  return /^[a-z][a-z0-9+.-]*:\/\/(?:[^/?#@]*@)?(\[[^\]]*\]|[^:/?#]*)/i.exec(url)?.[1]
    ?.replace(/^\[|\]$/g, "") ?? "";
}

/**
 * The admission plugin that is enabled since contract 1.1. Its keys are sorted, like all map keys.
 */
export const POD_SECURITY = {
  apiVersion: "pod-security.admission.config.k8s.io/v1alpha1",
  defaults: {
    audit: "restricted",
    "audit-version": "latest",
    enforce: "baseline",
    "enforce-version": "latest",
    warn: "restricted",
    "warn-version": "latest",
  },
  exemptions: { namespaces: ["kube-system"], runtimeClasses: [], usernames: [] },
  kind: "PodSecurityConfiguration",
} as const;

/** The audit policy that every contract since 1.3 sets. */
export const AUDIT_POLICY = {
  apiVersion: "audit.k8s.io/v1",
  kind: "Policy",
  rules: [{ level: "Metadata" }],
} as const;
