// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subcommands for operators, roles and the audit log. @module */

import { collect } from "../repeated_option.ts";
import { LIMIT, listOption, NEWEST, option, REASON, requiredOption, type Verb } from "./verb.ts";

const PERMISSION = requiredOption(
  "--permission <text>",
  'such as "incarnation.* on coven=dev"; repeatable',
)
  .argParser(collect);

const DEFAULT_SCOPE = option(
  "--default-scope <scope>",
  'scope of the permissions that have none, such as "coven=dev"',
);

export const ACCESS_VERBS: readonly Verb[] = [
  {
    usage: "archon whoami",
    about: "show your operator ID and permissions",
    ask: "GET /me/permissions",
  },
  {
    usage: "operator create <aid>",
    about: "create an operator and print their token",
    options: [
      listOption("--role <names>", "roles to grant"),
      option("--display-name <text>", "human-readable name"),
    ],
    rename: { role: "roles" },
    ask: "POST /operators",
  },
  {
    usage: "operator list",
    about: "list operators",
    options: [LIMIT],
    ask: "GET /operators",
    columns: "aid display_name revoked_at roles",
  },
  { usage: "operator get <aid>", about: "show an operator", ask: "GET /operators/{aid}" },
  {
    usage: "operator issue-token <aid>",
    about: "issue a new token for an operator",
    ask: "POST /operators/{aid}/issue-token",
  },
  {
    usage: "operator revoke <aid>",
    about: "permanently revoke all tokens of an operator",
    options: [REASON],
    ask: "POST /operators/{aid}/revoke",
  },
  {
    usage: "role create <name>",
    about: "create a role",
    details: `\
A scope has at most 32 conditions. Lists omit the objects outside it, and requesting one by name
returns 404. A host that joins an incarnation must match the scope with its own covens and traits.
With a scope, an operator can assign or remove only the covens that it names, and cannot change a
trait that the scope of any role tests.

You cannot grant a permission that you lack, or issue a token for a more privileged operator.
The last operator with "*" cannot be removed.`,
    options: [PERMISSION, DEFAULT_SCOPE, option("--description <text>", "description of the role")],
    rename: { permission: "permissions" },
    ask: "POST /roles",
  },
  {
    usage: "role list",
    about: "list roles",
    options: [LIMIT],
    ask: "GET /roles",
    columns: "name operators permissions default_scope",
  },
  {
    usage: "role update <name>",
    about: "replace the permissions of a role",
    options: [PERMISSION, DEFAULT_SCOPE],
    rename: { permission: "permissions" },
    ask: "PATCH /roles/{name}/permissions",
  },
  { usage: "role delete <name>", about: "delete a role", ask: "DELETE /roles/{name}" },
  {
    usage: "role grant <name> <aid>",
    about: "grant a role to an operator",
    ask: "POST /roles/{name}/operators",
  },
  {
    usage: "role revoke <name> <aid>",
    about: "remove a role from an operator",
    ask: "DELETE /roles/{name}/operators/{aid}",
  },
  {
    usage: "role rights",
    about: "list all available permissions",
    ask: "GET /permissions",
    columns: "name takes_scope",
  },
  {
    usage: "audit list",
    about: "list audit events",
    options: [
      option("--type <event>", "only events of this type, such as incarnation.unlocked"),
      option("--source <source>", "only audit events from this source, such as api or mcp"),
      option("--archon <aid>", "only audit events of this operator"),
      option("--run <apply-id>", "only audit events of this run, given by its apply ID"),
      option("--after <time>", "only events after this time, such as 2026-01-31T12:00:00Z"),
      option("--before <time>", "only events before this time"),
      NEWEST,
    ],
    rename: {
      archon: "archon_aid",
      run: "correlation_id",
      after: "started_after",
      before: "started_before",
    },
    ask: "GET /audit",
    columns: "created_at type archon_aid source payload",
  },
];
