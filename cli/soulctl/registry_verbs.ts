// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subcommands for hosts, services, providers and profiles. @module */

import { CodedError } from "../../base/errors.ts";
import { LIMIT, needed, NEWEST, option, pairs, REASON, several, type Verb, whole } from "./verb.ts";

const STATUS = option("--status <status>", "only hosts with this status");
const SSH_OPTIONS = [
  whole("--port <port>", "of sshd"),
  option("--user <name>", "to log in as"),
  option("--soul-path <path>", "where the agent is looked for"),
  option("--ssh-provider <name>", "an identity of the Keeper's"),
];
const SSH_NAMES = { port: "ssh_port", user: "ssh_user" };
const REF = option("--ref <ref>", "a tag, a branch or a whole commit");
const REFRESH = option("--refresh <duration>", "for how long a ref is not looked up again");

export const REGISTRY_VERBS: readonly Verb[] = [
  {
    usage: "souls list",
    about: "list hosts",
    options: [
      several("--coven <labels>", "only hosts with all of them"),
      STATUS,
      option("--transport <transport>", "agent or ssh"),
      LIMIT,
    ],
    ask: "GET /souls",
    columns: "sid transport status covens last_seen_at last_seen_by_kid",
  },
  { usage: "souls get <sid>", about: "show a host", ask: "GET /souls/{sid}" },
  { usage: "souls soulprint <sid>", about: "show its facts", ask: "GET /souls/{sid}/soulprint" },
  {
    usage: "souls history <sid>",
    about: "list the runs that touched it",
    options: [NEWEST],
    ask: "GET /souls/{sid}/history",
    columns: "apply_id kind incarnation scenario status started_at",
  },
  {
    usage: "souls create <sid>",
    about: "register a host and show its one-time token",
    options: [
      option("--transport <transport>", "agent or ssh").default("agent"),
      several("--coven <labels>", "its covens"),
      pairs("--trait <key=value>", "a trait"),
      option("--note <text>", "for people"),
    ],
    rename: { coven: "covens", trait: "traits" },
    ask: "POST /souls",
  },
  {
    usage: "souls issue-token <sid>",
    about: "issue another one-time token",
    options: [option("--force", "replace an unused one").default(false)],
    ask: "POST /souls/{sid}/issue-token?force={force}",
  },
  {
    usage: "souls revoke <sid>",
    about: "refuse its certificate",
    options: [REASON],
    ask: "POST /souls/{sid}/revoke",
  },
  { usage: "souls delete <sid>", about: "forget a host", ask: "DELETE /souls/{sid}" },
  {
    usage: "souls transport <sid> <transport>",
    about: "reach it by agent or by ssh",
    ask: "PUT /souls/{sid}/transport",
  },
  {
    usage: "souls coven <mode> <labels...>",
    about: "append, remove or replace covens of the hosts that the options choose",
    options: [
      several("--sid <sids>", "these hosts"),
      option("--coven <label>", "hosts that carry it"),
      option("--incarnation <name>", "its hosts"),
      STATUS,
      option("--all", "every host"),
      option("--dry-run", "only count them"),
    ],
    rename: { sid: "sids" },
    ask: (client, { mode, labels, dry_run, ...selector }) =>
      client.ask("POST /souls/coven", {
        mode,
        labels: String(labels).match(/[^\s,]+/g) ?? undefined,
        dry_run,
        selector,
      }),
  },
  {
    usage: "souls ssh-target set <sid>",
    about: "say how a host is reached",
    options: SSH_OPTIONS,
    rename: SSH_NAMES,
    ask: "PUT /souls/{sid}/ssh-target",
  },
  {
    usage: "souls ssh-target bulk-set",
    about: "the same for all hosts of covens",
    options: [
      several("--coven <labels>", "hosts with all of them").makeOptionMandatory(),
      ...SSH_OPTIONS,
    ],
    rename: SSH_NAMES,
    columns: "sid ssh_target",
    async ask(client, { coven, ...target }) {
      const items = [];
      for (const { sid } of (await client.list("GET /souls", { coven })).items) {
        items.push(await client.ask("PUT /souls/{sid}/ssh-target", { sid, ...target }));
      }
      if (items.length === 0) throw new CodedError("notFound", `No host carries "${coven}"`);
      return { items };
    },
  },
  {
    usage: "service register <name>",
    about: "register a service",
    options: [needed("--git <url>", "its repository"), needed(REF.flags, REF.description), REFRESH],
    ask: "POST /services",
  },
  {
    usage: "service list",
    about: "list services",
    options: [LIMIT],
    ask: "GET /services",
    columns: "name ref git",
  },
  { usage: "service get <name>", about: "show a service", ask: "GET /services/{name}" },
  {
    usage: "service update <name>",
    about: "change its repository, or the ref of new incarnations",
    options: [option("--git <url>", "its repository"), REF, REFRESH],
    ask: "PATCH /services/{name}",
  },
  { usage: "service deregister <name>", about: "forget a service", ask: "DELETE /services/{name}" },
  {
    usage: "service refs <name>",
    about: "list its tags and branches",
    ask: "GET /services/{name}/refs",
    columns: "name type commit",
  },
  {
    usage: "service scenarios <name>",
    about: "show its scenarios and their input",
    options: [REF],
    ask: "GET /services/{name}/scenarios",
  },
  { usage: "settings get", about: "show the settings", ask: "GET /settings" },
  {
    usage: "settings set",
    about: "say where destinies are",
    options: [needed("--default-destiny-source <url>", 'a repository with "{name}" in it')],
    ask: "PUT /settings",
  },
  {
    usage: "provider create <name>",
    about: "register a cloud account",
    options: [
      needed("--type <type>", "the kind of cloud"),
      needed("--region <region>", "its region"),
      option("--credentials-ref <ref>", "vault:MOUNT/PATH"),
      option("--credentials-file <file>", "YAML or JSON, to be kept in Vault"),
      option("--fqdn-suffix <domain>", "of its machines"),
    ],
    ask: "POST /providers",
  },
  {
    usage: "provider list",
    about: "list providers",
    options: [LIMIT],
    ask: "GET /providers",
    columns: "name type region credentials_ref",
  },
  { usage: "provider get <name>", about: "show a provider", ask: "GET /providers/{name}" },
  { usage: "provider delete <name>", about: "delete a provider", ask: "DELETE /providers/{name}" },
  {
    usage: "profile create <name>",
    about: "register a template of machines",
    options: [
      needed("--provider <name>", "its provider"),
      option("--params-file <file>", "YAML or JSON"),
      option("--cloud-init-file <file>", "user data"),
    ],
    ask: "POST /profiles",
  },
  {
    usage: "profile list",
    about: "list profiles",
    options: [option("--provider <name>", "only its profiles"), LIMIT],
    ask: "GET /profiles",
    columns: "name provider params",
  },
  { usage: "profile get <name>", about: "show a profile", ask: "GET /profiles/{name}" },
  { usage: "profile delete <name>", about: "delete a profile", ask: "DELETE /profiles/{name}" },
  {
    usage: "cluster",
    about: "list the instances of the Keeper",
    ask: "GET /cluster",
    columns: "kid alive is_reaper_leader",
  },
];
