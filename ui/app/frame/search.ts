// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parts of the command palette's search that ask the server. @module */

import { ViewService } from "../../../proto/gen/batuta/view_pb.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import type { Entry } from "../../core/frame/palette.tsx";
import { downloadFile } from "../../core/hooks/download.ts";
import { type Host, path, pathOf } from "../../core/hooks/host.ts";
import { findByWords, itemsOf } from "../../core/text/matching.ts";
import type { ClientFile } from "../cluster/downloads.ts";

const CLUSTERS = { namespace: "default", type: "Clusters.omni.sidero.dev" };
const MAX_CLUSTER_TASKS = 6;
/** A shorter word matches too many tasks. */
const MIN_WORD = 3;

type RunTask = (host: Host, cluster: string, identity: string) => void;

/** `to` follows the path of the cluster's page. */
function opening(to: string): RunTask {
  return ({ navigate }, cluster) => navigate(path`/clusters/${cluster}` + to);
}

function downloading(file: ClientFile): RunTask {
  return (host, cluster, identity) =>
    void downloadFile(host, `the ${file}`, async (api) => {
      const { fetchClientFile } = await import("../cluster/downloads.ts");
      return fetchClientFile(api, file, cluster, identity);
    });
}

/** Tasks that exist once for each cluster. */
// deno-fmt-ignore
const CLUSTER_TASKS = [
  { label: "Edit patches of", run: opening("/config"), icon: "edit", keywords: "configuration" },
  { label: "Edit extensions of", run: opening("/config?tab=image"), icon: "edit", keywords: "system add install kernel arguments image" },
  { label: "Rolling reboot of", run: opening("?dialog=reboot"), icon: "machine", keywords: "restart" },
  { label: "Disruption budget of", run: opening("?tab=maintenance"), icon: "edit", keywords: "max unavailable drain failure domain" },
  { label: "Upgrade or roll back", run: opening("/upgrade"), icon: "upgrade", keywords: "rollback update version talos kubernetes" },
  { label: "Back up or restore", run: opening("?tab=backups"), icon: "database", keywords: "backups etcd snapshots" },
  { label: "Scale", run: opening("?tab=machines"), icon: "machine", keywords: "workers nodes resize" },
  { label: "Get the kubeconfig of", run: downloading("kubeconfig"), icon: "download", keywords: "download kubectl" },
  { label: "Get the talosconfig of", run: downloading("talosconfig"), icon: "download", keywords: "download talosctl" },
] as const;

/** Finds tasks such as "Edit patches of prod". Lists the clusters only if a word names a task. */
async function findClusterTasks(
  host: Host,
  identity: string,
  text: string,
  signal: AbortSignal,
): Promise<Entry[]> {
  const words = itemsOf(text).filter(({ length }) => length >= MIN_WORD);
  const tasks = CLUSTER_TASKS.filter((task) => words.some((word) => findByWords([task], word)[0]));
  if (tasks.length === 0) return [];
  const clusters = await Array.fromAsync(host.api.client(State).list(CLUSTERS, { signal }));
  const entries = clusters.flatMap(({ resource }) => {
    const id = resource?.metadata?.id ?? "";
    return tasks.map(({ label, run, ...rest }): Entry => ({
      ...rest,
      label: `${label} ${id}`,
      group: "Action",
      run: () => run(host, id, identity),
    }));
  });
  return findByWords(entries, text).slice(0, MAX_CLUSTER_TASKS);
}

async function findResources(
  { api, navigate }: Host,
  text: string,
  signal: AbortSignal,
): Promise<Entry[]> {
  const { hits } = await api.client(ViewService).search({ text }, { signal });
  return hits.map(({ ref, name, state, cluster, match }) => {
    const group = ref?.type.replace(/(Statuses|(?<=ss|ch)es|s)\..*/, "") ?? "";
    return {
      label: name,
      group,
      icon: group === "Machine" ? "machine" : group === "Cluster" ? "cluster" : "code",
      note: [state, cluster !== name && cluster, match].filter(Boolean).join(" · "),
      run: () => ref && navigate(pathOf(ref)),
    };
  });
}

/** Finds tasks on clusters, and machines, clusters and other resources by name. */
export async function searchServer(
  host: Host,
  identity: string,
  text: string,
  signal: AbortSignal,
): Promise<Entry[]> {
  const [resources, tasks] = await Promise.all([
    findResources(host, text, signal),
    findClusterTasks(host, identity, text, signal),
  ]);
  const named = resources.filter(({ label }) => label.toLowerCase() === text.trim().toLowerCase());
  return [...new Set([...named, ...tasks, ...resources])];
}
