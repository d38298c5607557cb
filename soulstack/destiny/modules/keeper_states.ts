// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the parameters and results of the modules that run on the Keeper server (`on: keeper`).
 * Agents reject these modules.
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
      sid: required("names", "Names (SIDs) of the hosts."),
      coven: optional("strings", "Covens (group labels) of the hosts."),
      mode: preset("string", "append", "How to update the covens of the hosts.", {
        enum: ["append", "replace", "remove"],
      }),
      refresh_soulprint: preset("boolean", false, "Read the list of hosts again."),
      await_online: preset("boolean", false, "Wait until the hosts are online."),
      await_timeout: optional("string", "How long to wait.", { form: DURATION }),
      await_min_count: optional("integer", "How many hosts to wait for; all by default.", {
        min: 1,
      }),
      await_poll_interval: preset("string", "2s", "How often to check the hosts.", {
        form: DURATION,
      }),
    },
    result: ["sid", "coven", "created", "online", "pending", "satisfied"],
  },
  "core.vault.kv-read": {
    description: "Reads a secret for later tasks.",
    onKeeper: true,
    params: {
      path: required("string", "Mount and path."),
      fields: optional("strings", "Read only these fields."),
    },
    result: ["path", "data", "fields"],
  },
  "core.vault.kv-present": {
    description: "Generates the secrets that do not exist yet.",
    onKeeper: true,
    params: {
      targets: required(
        "list",
        "Such as `[{path: secret/services/shop/db}]`. An item can have a `field` (default `password`) and its own `policy`.",
      ),
      policy: optional(
        "object",
        "`length` (8 to 1024, default 32), and `allowed_chars` or a `charset`: `ascii-printable-safe` (default), `alphanumeric`, `hex` or `base64url`.",
      ),
    },
    result: ["generated"],
  },
  "core.cloud.created": {
    description: "Creates virtual machines.",
    onKeeper: true,
    params: {
      provider,
      profile: optional("string", "A registered profile."),
      count: preset("integer", 1, "Number of machines.", { min: 1, max: 1000 }),
      name: optional("string", "Base name of the machines."),
      userdata: optional("string", "Replaces the `cloud_init` of the profile.", { secret: true }),
      generate_userdata: preset("boolean", false, "Supported only with `self_onboard`."),
      self_onboard: preset("boolean", false, "Enroll and start the agents through cloud-init."),
    },
    result: ["hosts", "vm_ids"],
  },
  "core.bootstrap.delivered": {
    description: "Not supported: it always fails. Use `self_onboard` of `core.cloud.created`.",
    onKeeper: true,
    params: {
      hosts: required("list", "The `hosts` result of `core.cloud.created`."),
      ssh_provider: optional("string", "The plug-in that provides SSH access."),
      install: preset("boolean", false, "Install the agent first."),
      join_wait_timeout: optional("string", "How long to wait for SSH.", { form: DURATION }),
    },
    result: ["hosts"],
  },
  "core.cloud.destroyed": {
    description: "Destroys virtual machines.",
    onKeeper: true,
    params: {
      provider,
      vm_ids: required("strings", "IDs of the machines."),
      sids: optional("strings", "Not needed: the Keeper knows the hosts of the machines."),
    },
    result: ["vm_ids"],
  },
} as const satisfies Record<string, ModuleState>;
