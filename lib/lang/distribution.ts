// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The names of images, files and versions in each supported distribution of Talos.
 *
 * @module
 */

import { talosMinor } from "./version.ts";

/** The values of the `distribution` setting. */
export const DISTRIBUTION_IDS = ["talos", "alt"] as const;

/** The ID of a distribution. */
export type DistributionId = typeof DISTRIBUTION_IDS[number];

/** Where machines get their images and find their peers. An empty text selects upstream's name. */
export interface ImageSources {
  /** URL of the image factory, without a slash at the end. */
  readonly factory: string;
  /** Go template of the installer image, over {@linkcode InstallerFields}. */
  readonly installerImage: string;
  /** Registry and path of the kubelet, kube-proxy and the three static pods. */
  readonly kubernetesRegistry: string;
  readonly discoveryEndpoint: string;
}

/** The defaults of a distribution. */
export interface Distribution extends ImageSources {
  readonly name: string;
  /** Precedes the names of boot files at the factory. May contain `{{.Version}}`. */
  readonly filePrefix: string;
}

/** The supported distributions. */
export const DISTRIBUTIONS: Readonly<Record<DistributionId, Distribution>> = {
  talos: {
    name: "Talos Linux",
    factory: "https://factory.talos.dev",
    installerImage: "",
    kubernetesRegistry: "",
    discoveryEndpoint: "",
    filePrefix: "",
  },
  alt: {
    name: "ALT Orchestra",
    factory: "https://factory.altlinux.space",
    installerImage: "{{.Host}}/alt-orchestra-{{.Platform}}-installer" +
      "{{if .SecureBoot}}-secureboot{{end}}/{{.Schematic}}:v{{.Version}}",
    kubernetesRegistry: "registry.altlinux.org/p11",
    discoveryEndpoint: "https://discovery.altlinux.space/",
    filePrefix: "alt-orchestra-{{.Version}}-",
  },
};

/** The fields of an installer image reference, named as in `imageFactory.installerImage`. */
export interface InstallerFields {
  /** Host of the image factory, without a scheme. */
  readonly Host: string;
  /** For example `metal`. */
  readonly Platform: string;
  readonly SecureBoot: boolean;
  readonly Schematic: string;
  /** The version that the cluster names, without a leading `v`. */
  readonly Version: string;
}

/** Renders the reference of an installer image. */
export type InstallerTemplate = (fields: InstallerFields) => string;

/** The repository of a Kubernetes component, such as `kubelet` or `kube-apiserver`. */
export function kubernetesRepository(registry: string, component: string): string {
  const upstream = component === "kubelet" ? "ghcr.io/siderolabs" : "registry.k8s.io";
  return `${registry || upstream}/${component}`;
}

/** The factory's name of a boot file that upstream calls, for example, `metal-amd64.iso`. */
export function bootFileName(filePrefix: string, version: string, upstreamName: string): string {
  return filePrefix.replaceAll("{{.Version}}", version.replace(/^v/, "")) + upstreamName;
}

/** The Talos version inside the releases of ALT Orchestra that are known to this build. */
const ALT_RELEASES: ReadonlyMap<string, string> = new Map([["11.0", "1.12.10"]]);

/** The Talos version inside a release, without `v`; `undefined` if its number does not tell. */
export function talosInside(version: string): string | undefined {
  const plain = version.replace(/^v/, "");
  // Early ALT releases append a build number to the Talos version.
  return talosMinor(plain) < 0
    ? ALT_RELEASES.get(plain)
    : plain.replace(/^(1\.\d+\.\d+)\.\d+$/, "$1");
}
