// SPDX-License-Identifier: AGPL-3.0-or-later

/** Downloads the kubeconfig and the talosconfig of a cluster. @module */

import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import type { Api } from "../../core/connection/api.ts";
import { type DownloadedFile, useDownload } from "../../core/hooks/download.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import type { Action } from "../../core/parts/button.tsx";
import { ctl } from "../../core/text/safe.ts";

/** A client configuration of a cluster. */
export type ClientFile = "kubeconfig" | "talosconfig";

/** Fetches a client configuration of a cluster for the user with this identity. */
export async function fetchClientFile(
  api: Api,
  file: ClientFile,
  id: string,
  identity: string,
): Promise<DownloadedFile> {
  const [client, options] = [api.client(ManagementService), { metadata: { context: id } }];
  const name = `${id}-${file}.yaml`;
  if (file === "talosconfig") {
    return { name, content: (await client.talosconfig({}, options)).talosconfig };
  }
  const plugin = "kubectl needs the oidc-login plugin (kubelogin) for this file. " +
    `For a file that needs no plugin, run: ${ctl("kubeconfig", id)}`;
  const { kubeconfig } = await client.kubeconfig({}, options);
  return { name, content: kubeconfig, note: identity === "anonymous" ? undefined : plugin };
}

/** Returns the actions that download a cluster's client configurations. */
export function useClusterDownloads(id: string): Record<ClientFile, Action> {
  const download = useDownload();
  const { identity } = usePermissions();
  const actionFor = (file: ClientFile): Action => ({
    label: `Download ${file}`,
    icon: "download",
    keywords: file === "kubeconfig" ? "kubectl" : "talosctl",
    needs: { role: "Reader", cluster: id },
    run: () => void download(`the ${file}`, (api) => fetchClientFile(api, file, id, identity)),
  });
  return { kubeconfig: actionFor("kubeconfig"), talosconfig: actionFor("talosconfig") };
}
