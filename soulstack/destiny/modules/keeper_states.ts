// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What the modules take and give that run on a Keeper (`on: keeper`); an agent refuses them.
 *
 * @module
 */

import { DURATION } from "./forms.ts";
import { type ModuleState, optional, preset, required } from "./module_state.ts";

const provider = required("string", "A registered provider.");

export const KEEPER_STATES = {
  "core.soul.registered": {
    description: "Makes hosts members of the incarnation.",
    onKeeper: true,
    params: {
      sid: required("names", "The hosts."),
      coven: optional("strings", "Their covens."),
      mode: preset("string", "append", "What happens to their covens.", {
        enum: ["append", "replace", "remove"],
      }),
      refresh_soulprint: preset("boolean", false, "Read the list of hosts again."),
      await_online: preset("boolean", false, "Wait until they are online."),
      await_timeout: optional("string", "How long to wait.", { form: DURATION }),
      await_min_count: optional("integer", "How many to wait for; all by default.", { min: 1 }),
      await_poll_interval: preset("string", "2s", "How often to look.", { form: DURATION }),
    },
    result: ["sid", "coven", "created", "online", "pending", "satisfied"],
  },
  "core.vault.kv-read": {
    description: "Reads a secret for later tasks.",
    onKeeper: true,
    params: {
      path: required("string", "Mount and path."),
      fields: optional("strings", "Only these."),
    },
    result: ["path", "data", "fields"],
  },
  "core.vault.kv-present": {
    description: "Makes the secrets that are missing.",
    onKeeper: true,
    params: {
      targets: required("list", "Each with `path`, `field` and `policy`."),
      policy: optional("object", "`length`, and `charset` or `allowed_chars`."),
    },
    result: ["generated"],
  },
  "core.cloud.created": {
    description: "Creates virtual machines.",
    onKeeper: true,
    params: {
      provider,
      profile: optional("string", "A registered profile."),
      count: preset("integer", 1, "How many.", { min: 1 }),
    },
    result: ["hosts", "vm_ids"],
  },
  "core.cloud.destroyed": {
    description: "Destroys virtual machines.",
    onKeeper: true,
    params: {
      provider,
      vm_ids: required("strings", "The machines."),
      sids: optional("strings", "Their hosts."),
    },
    result: ["vm_ids"],
  },
} as const satisfies Record<string, ModuleState>;
