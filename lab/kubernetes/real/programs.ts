// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the executables of etcd and the Kubernetes control plane. @module */

import { delimiter, resolve } from "node:path";
import { CodedError } from "../../../lib/base/errors.ts";
import { isProgram } from "../../node/programs.ts";
import type { Site } from "../../node/site.ts";

const NAMES = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] as const;

/** The path of each program. */
export type KubernetesPrograms = Readonly<Record<(typeof NAMES)[number], string>>;

/** The executables and the data directory of real control planes. */
export interface RealKubernetes {
  readonly programs: KubernetesPrograms;
  /** The parent of each cluster's data directory. */
  readonly directory: string;
  /** If set, machines run real nodes in this site instead of emulated kubelets. */
  readonly site?: Site | undefined;
}

/**
 * Finds the programs in `directory` or its `bin`. Without a directory it searches PATH, and returns
 * `undefined` if any is missing. Kubernetes releases do not include etcd, so etcd may always come
 * from PATH.
 *
 * @throws CodedError `notFound`, listing the programs that are missing from `directory`.
 */
export function findKubernetesPrograms(directory?: string): KubernetesPrograms | undefined {
  const path = (Deno.env.get("PATH") ?? "").split(delimiter).filter((folder) => folder !== "");
  const folders = directory === undefined ? path : [directory, resolve(directory, "bin")];
  const found = NAMES.map((name) => {
    const places = name === "etcd" ? [...folders, ...path] : folders;
    return [name, places.map((folder) => resolve(folder, name)).find(isProgram)] as const;
  });
  const missing = found.filter(([, file]) => file === undefined).map(([name]) => name);
  if (missing.length === 0) return Object.fromEntries(found) as KubernetesPrograms;
  if (directory === undefined) return undefined;
  throw new CodedError(
    "notFound",
    `Cannot run Kubernetes from "${directory}": it lacks ${missing.join(", ")}; ` +
      'the conda-forge packages "kubernetes-server" and "etcd" have them',
  );
}
