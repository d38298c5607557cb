// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the files that the tests of git sources commit. @module */

export function template(name: string, patch = "../shared/env.yaml"): string {
  return `kind: Cluster
name: ${name}
talos: {version: v1.12.9}
kubernetes: {version: v1.34.1}
patches:
  - {name: env, file: ${patch}}
---
kind: ControlPlane
machineClass: {name: small, size: 1}
`;
}

/** A cluster that a commit may delete. */
export function unprotectedTemplate(name: string): string {
  const annotations = 'annotations: {batuta.altlinux.org/deletion-protection: "false"}';
  return template(name).replace("talos:", `${annotations}\ntalos:`);
}

export function machineClass(id: string, label = "small"): string {
  return `metadata: {type: MachineClasses.omni.sidero.dev, id: ${id}}\nspec: {matchlabels: [${label}]}\n`;
}
