// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Locates the settings of the five Kubernetes components in a machine configuration of any Talos
 * version.
 *
 * @module
 */

import { versionOfImage } from "../../lib/lang/version.ts";
import { type ConfigDocument, parseDocuments } from "./documents.ts";
import { applyPatches } from "./patch/patch.ts";
import { MAIN_KIND } from "./schema/schema.ts";

/** The Kubernetes components, in upgrade order. */
export const COMPONENTS = [
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kube-proxy",
  "kubelet",
] as const;

/** The name of a Kubernetes component. */
export type Component = typeof COMPONENTS[number];

/** Where each component is configured: its document kind since 1.14, and its v1alpha1 path. */
const COMPONENT_PATHS: Readonly<Record<Component, readonly [string, string, string]>> = {
  "kube-apiserver": ["KubeAPIServerConfig", "cluster", "apiServer"],
  "kube-controller-manager": ["KubeControllerManagerConfig", "cluster", "controllerManager"],
  "kube-scheduler": ["KubeSchedulerConfig", "cluster", "scheduler"],
  "kube-proxy": ["KubeProxyConfig", "cluster", "proxy"],
  kubelet: ["KubeletConfig", "machine", "kubelet"],
};

/** The settings of a component. */
export interface ComponentSettings {
  /** Empty if the configuration sets no image. */
  readonly image: string;
  readonly isDisabled: boolean;
  /** Extra flags without their dashes, each with its values. */
  readonly flags: ReadonlyMap<string, readonly string[]>;
  readonly featureGates: readonly string[];
}

function fieldsOf(value: unknown, ...path: string[]): Readonly<Record<string, unknown>> {
  return path.reduce((inner, key) => Object(inner[key]), Object(value));
}

/** Reads the settings of a component. */
export function settingsOf(
  documents: readonly ConfigDocument[],
  component: Component,
): ComponentSettings {
  const [kind, section, key] = COMPONENT_PATHS[component];
  const main = documents.find((each) => each.kind === MAIN_KIND)?.value;
  const own = documents.find((each) => each.kind === kind)?.value ?? fieldsOf(main, section, key);
  const flags = new Map(
    Object.entries(fieldsOf(own.extraArgs)).map((
      [name, value],
    ) => [name, String(value).split(",").map((word) => word.trim())]),
  );
  return {
    image: typeof own.image === "string" ? own.image : "",
    isDisabled: own.disabled === true || own.enabled === false ||
      fieldsOf(main, "machine", "controlPlane", key).disabled === true,
    flags,
    featureGates: [
      ...(flags.get("feature-gates") ?? []).map((gate) => gate.replace(/\s*=.*/, "")),
      ...Object.keys(fieldsOf(own.extraConfig ?? own.config, "featureGates")),
    ],
  };
}

/** The same image in another version; its registry and a flavour such as `-slim` stay. */
export function retagged(image: string, version: string): string {
  const at = image.lastIndexOf(":");
  return image.slice(0, at) + image.slice(at).replace(versionOfImage(image) ?? version, version);
}

/** The component versions that a machine should run. */
export interface DesiredComponentVersions {
  readonly versions: Partial<Record<Component, string>>;
  /**
   * All versions that the cluster has had. An image with another tag or a digest is user-pinned.
   */
  readonly known: readonly string[];
}

/**
 * Sets the version tag of each component image, also of an image that a patch points to a mirror.
 */
export function withVersions(text: string, { versions, known }: DesiredComponentVersions): string {
  const documents = parseDocuments(text);
  const patches = COMPONENTS.flatMap((component) => {
    const before = settingsOf(documents, component).image;
    const version = versions[component];
    if (!version || before.includes("@") || !known.includes(versionOfImage(before) ?? "")) {
      return [];
    }
    const image = retagged(before, version);
    if (image === before) return [];
    const [kind, section, key] = COMPONENT_PATHS[component];
    const hasDocument = documents.some((each) => each.kind === kind);
    return JSON.stringify(
      hasDocument ? { apiVersion: "v1alpha1", kind, image } : { [section]: { [key]: { image } } },
    );
  });
  return patches.length === 0 ? text : applyPatches(text, patches);
}
