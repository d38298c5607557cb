// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the packaged programs of real nodes. @module */

import { delimiter, resolve } from "node:path";
import { CodedError } from "../../lib/base/errors.ts";
import { runScript, SYSTEM_PATH } from "./namespaces.ts";

/** Where Debian installs the CNI plugins. */
export const CNI_DIRECTORY = "/usr/lib/cni";

const DEBIAN_PACKAGES = {
  busybox: "busybox-static",
  containerd: "containerd",
  "host-local": "containernetworking-plugins",
  ip: "iproute2",
  nft: "nftables",
  perl: "perl-base",
  runc: "runc",
  socat: "socat",
};

const CONDA_PACKAGES = {
  coredns: "coredns",
  kubectl: "kubernetes-client",
  kubelet: "kubernetes-node",
  "kube-proxy": "kubernetes-node",
};

/** Whether a path is an executable file. */
export function isProgram(path: string): boolean {
  try {
    const { isFile, mode } = Deno.statSync(path);
    return isFile && ((mode ?? 0) & 0o111) !== 0;
  } catch {
    return false;
  }
}

/** Every copy of a program in a search path. */
export function findAll(name: string, path: string = Deno.env.get("PATH") ?? ""): string[] {
  return path.split(delimiter).filter(Boolean).map((folder) => resolve(folder, name))
    .filter(isProgram);
}

/** The packages that this host lacks for real nodes. */
export function missingPackages(): string[] {
  const missing = (packages: Record<string, string>, source: string, path?: string): string[] =>
    Object.entries(packages).filter(([name]) => findAll(name, path).length === 0)
      .map(([, name]) => `${name} (${source})`);
  return [
    ...missing(DEBIAN_PACKAGES, "Debian", `${SYSTEM_PATH}:${CNI_DIRECTORY}`),
    ...new Set(missing(CONDA_PACKAGES, "conda-forge")),
  ];
}

/** Throws a `CodedError` that says what this host lacks, if anything. */
export async function checkHost(): Promise<void> {
  const problem = await findHostProblem();
  if (problem) throw new CodedError("failedPrecondition", `Cannot run real nodes: ${problem}`);
}

async function findHostProblem(): Promise<string | undefined> {
  const missing = missingPackages();
  if (missing.length > 0) {
    return `install ${missing.join(", ")}, and put the conda-forge programs on PATH`;
  }
  if ((await runScript([], "id -u")).trim() !== "0") return "only root can map their user IDs";
  // The mount table still lists the cgroups that a new /sys hides.
  if (await runScript([], "ls /sys/fs/cgroup || :") === "") {
    return 'a kubelet needs cgroups, and /sys/fs/cgroup is empty. "ip netns exec" hides them; ' +
      'use "nsenter --net=/run/netns/NAME" instead';
  }
  return undefined;
}

/** The kubelets on PATH by version, oldest first. A machine runs the one that its image names. */
export async function findKubelets(): Promise<Map<string, string>> {
  const found = await Promise.all(
    findAll("kubelet").map(async (path) => {
      const output = await runScript([], '"$1" --version', path);
      return [/\d+\.\d+\.\d+/.exec(output)?.[0] ?? "", path] as const;
    }),
  );
  return new Map(found.sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true })));
}
