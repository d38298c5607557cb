// SPDX-License-Identifier: AGPL-3.0-or-later

/** Actions for the preview dialog that enable, disable or delete a config patch. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_DISABLED } from "../../../resources/labels.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { removal, update } from "../../core/preview/steps.ts";

async function getPatch(api: Api, id: string): Promise<Resource<typeof ConfigPatch>> {
  const patch = await api.find(ConfigPatch, id);
  if (patch !== undefined) return patch;
  throw new CodedError("notFound", `Cannot find config patch "${id}": it was deleted`);
}

/** Enables or disables a patch. */
export function patchSwitch(id: string, isOn: boolean): Proposal {
  return {
    title: `${isOn ? "Enable" : "Disable"} patch ${id}`,
    plan: async (api) => {
      const stored = await getPatch(api, id);
      const { [LABEL_DISABLED]: _, ...others } = stored.metadata.labels;
      return {
        steps: [
          update(ConfigPatch, stored, {
            labels: isOn ? others : { ...others, [LABEL_DISABLED]: "" },
          }),
        ],
      };
    },
  };
}

/** Deletes a patch. */
export function patchDeletion(id: string): Proposal {
  return {
    title: `Delete patch ${id}`,
    verb: "Delete",
    plan: async (api) => ({ steps: [removal(ConfigPatch, await getPatch(api, id))] }),
  };
}
