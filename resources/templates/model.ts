// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The documents of a cluster template. The types mirror the YAML, so every field may be absent;
 * `validate.ts` checks which fields are required.
 *
 * @module
 */

/** Labels or annotations. */
export type Pairs = Readonly<Record<string, string>>;

/** Makes every field optional. */
type Fields<T> = { readonly [K in keyof T]?: T[K] | undefined };

/** The labels and annotations that a user gives a resource. */
export type Described = Fields<{ labels: Pairs; annotations: Pairs }>;

/** A config patch. `inline` is YAML text. */
export type PatchItem =
  & Described
  & Fields<{ name: string; idOverride: string; file: string; inline: string }>;

/** A Helm chart, in a repository or in a local archive. `values` is YAML text. */
export type HelmChart = Fields<{
  repository: string;
  chart: string;
  version: string;
  archive: string;
  digest: string;
  release: string;
  namespace: string;
  createNamespace: boolean;
  valuesFile: string;
  values: string;
}>;

/** A group of Kubernetes manifests. */
export type ManifestItem =
  & Described
  & Fields<{
    name: string;
    idOverride: string;
    mode: "full" | "one-time";
    file: string;
    inline: string;
    helm: HelmChart;
  }>;

/** A Job that gates upgrades. `job` is YAML text. */
export type HealthCheckItem =
  & Described
  & Fields<{ name: string; idOverride: string; interval: string; file: string; job: string }>;

/** How the machines of a set are updated, upgraded or deleted. */
export type Strategy = Fields<{
  type: "Rolling" | "Unset";
  rolling: Fields<{ maxParallelism: number }>;
}>;

/** The fields of every kind of document. */
export type SharedFields =
  & Described
  & Fields<{
    name: string;
    patches: readonly PatchItem[];
    systemExtensions: readonly string[];
    kernelArgs: readonly string[];
  }>;

/** The document `kind: Cluster`. */
export type ClusterDocument =
  & { readonly kind: "Cluster" }
  & SharedFields
  & Fields<{
    locked: boolean;
    talos: Fields<{ version: string; configContract: string }>;
    kubernetes: Fields<{
      version: string;
      manifests: readonly ManifestItem[];
      healthchecks: readonly HealthCheckItem[];
    }>;
    features: Fields<{
      diskEncryption: boolean;
      enableWorkloadProxy: boolean;
      useEmbeddedDiscoveryService: boolean;
      disablePublicDiscoveryService: boolean;
      enableNodeAuditSkip: boolean;
      backupConfiguration: Fields<{ interval: string }>;
    }>;
  }>;

/** The documents `kind: ControlPlane` and `kind: Workers`. */
export type SetDocument =
  & { readonly kind: "ControlPlane" | "Workers" }
  & SharedFields
  & Fields<{
    machines: readonly string[];
    machineClass: Fields<{ name: string; size: number | "unlimited" }>;
    bootstrapSpec: Fields<{ clusterUUID: string; snapshot: string }>;
    updateStrategy: Strategy;
    upgradeStrategy: Strategy;
    deleteStrategy: Strategy;
  }>;

/** The document `kind: Machine`. */
export type MachineDocument =
  & { readonly kind: "Machine" }
  & SharedFields
  & Fields<{
    locked: boolean;
    install: Fields<{ disk: string; diskSelector: string }>;
    variables: Pairs;
  }>;

/** A document of a template. */
export type TemplateDocument = ClusterDocument | SetDocument | MachineDocument;

/** Whether a document describes a machine set. */
export function isSet(document: TemplateDocument): document is SetDocument {
  return document.kind === "ControlPlane" || document.kind === "Workers";
}

/** The name of a patch or a manifest, which defaults to its file. */
export function nameOfItem({ name, file }: Pick<PatchItem, "name" | "file">): string {
  return name || file || "";
}
