// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects and downloads the support bundle of a cluster. @module */

import { useState } from "react";
import { CodedError } from "../../../lib/base/errors.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Api } from "../../core/connection/api.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useDownload } from "../../core/hooks/download.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextField } from "../../core/parts/form.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { itemsOf } from "../../core/text/matching.ts";
import { count } from "../../core/text/format.ts";

/** Collects a bundle, and reports the number of files collected so far. */
async function collect(
  api: Api,
  cluster: string,
  encryptionRecipients: string[],
  onProgress: (files: number) => void,
) {
  const encrypt = encryptionRecipients.length > 0;
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const name = `support-${cluster}-${time}.zip${encrypt ? ".age" : ""}`;
  const replies = api.client(ManagementService)
    .getSupportBundle({ cluster, encrypt, encryptionRecipients });
  let [files, missing] = [0, 0];
  for await (const { progress, bundleData: content } of replies) {
    if (progress?.error) missing++;
    onProgress(++files);
    if (content.length === 0) continue;
    const note = `errors.txt in the bundle lists ${count(missing, "file")} that could not be read.`;
    return { name, content, note: missing > 0 ? note : undefined };
  }
  throw new CodedError(
    "unavailable",
    "The server sent no support bundle: its response ended before the archive arrived",
  );
}

/** Asks for the cluster and optional encryption keys. */
export function BundleDialog({ onClose }: { onClose(): void }) {
  const download = useDownload();
  const clusters = mapRemote(
    useResources(Cluster),
    (all) => all.map(({ metadata }) => metadata.id),
  );
  const [cluster = clusters.value?.[0] ?? "", setCluster] = useState<string>();
  const [keys, setKeys] = useState("");
  const [files, setFiles] = useState<number>();
  const start = async (): Promise<void> => {
    setFiles(0);
    await download("the support bundle", (api) => collect(api, cluster, itemsOf(keys), setFiles));
    setFiles(undefined);
  };
  return (
    <Dialog title="Support bundle" onClose={onClose}>
      <Load
        of={clusters}
        what="clusters"
        empty={
          <Empty title="No cluster yet">
            A support bundle contains diagnostic data about one cluster.
          </Empty>
        }
      >
        {(names) => (
          <Form
            needs={{ role: "Operator", cluster }}
            submit="Download"
            disabled={files !== undefined && "The bundle is being collected"}
            onSubmit={start}
          >
            <p className="muted">
              One file with the cluster's resources, configurations and logs, without their secrets.
              {" "}
              <HelpLink to="operate/troubleshooting#support-bundles" />
            </p>
            <Select label="Cluster" value={cluster} onChange={setCluster} options={names} />
            <TextField
              label="Encrypt for"
              value={keys}
              onChange={setKeys}
              placeholder="age1…"
              hint="The age public keys that can decrypt the bundle. Leave empty for no encryption."
            />
            {files !== undefined && <p role="status">Collecting: {count(files, "file")} so far…</p>}
          </Form>
        )}
      </Load>
    </Dialog>
  );
}
