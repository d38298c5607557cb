// SPDX-License-Identifier: AGPL-3.0-or-later

/** Actions for the preview dialog that set, revert or delete a secret. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { type SecretInfo, SecretService } from "../../../proto/gen/batuta/secret_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SOPS_SECRET_PREFIX } from "../../../resources/config/config_secret.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";

type Content = { readonly value: string } | { readonly restoreVersion: number };

/** The value goes only into the requests, never into a text of the plan. */
export function secretWrite(cluster: string, name: string, content: Content): Proposal {
  const request = { cluster, name, ...content };
  const version = "restoreVersion" in content && String(content.restoreVersion);
  return {
    title: `${version ? "Revert" : "Set"} secret ${name}`,
    async plan(api) {
      const { preview } = await api.client(SecretService).plan(request);
      if (preview === undefined) {
        return { steps: [], notes: ["The secret has this value already."] };
      }
      const text = version
        ? `Give secret ${name} the value of its version ${version}`
        : `${preview.outcomes[0] === "created" ? "Create" : "Replace the value of"} secret ${name}`;
      return {
        steps: [call(text, async () => void await api.client(SecretService).set(request))],
        preview,
        notes: name.startsWith(SOPS_SECRET_PREFIX)
          ? ["A template decrypts this secret from a file, and its next sync restores that value."]
          : [],
        command: version
          ? ctl("secret", "revert", cluster, name, "--to-version", version)
          : ctl("secret", "set", cluster, name, "--from-file", "FILE"),
        follow: [refOf(Cluster, cluster)],
      };
    },
  };
}

/** Deletes a secret with all its versions. */
export function secretDeletion({ cluster, name }: SecretInfo): Proposal {
  return {
    title: `Delete secret ${name}`,
    verb: "Delete",
    plan: (api) => ({
      steps: [
        call(
          `Delete secret ${name}`,
          async () => void await api.client(SecretService).delete({ cluster, name }),
        ),
      ],
      notes: ["The value and its earlier versions cannot be recovered."],
      command: ctl("secret", "delete", cluster, name),
      weight: "dataLoss",
      name,
    }),
  };
}
