// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subcommands for hosts, services, providers and profiles. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { parseTraitChange } from "./traits.ts";
import {
  integerOption,
  keyValueOption,
  LIMIT,
  listOption,
  NEWEST,
  option,
  REASON,
  requiredOption,
  type Verb,
} from "./verb.ts";

const STATUS = option("--status <status>", "only hosts with this status");
const SELECTOR = [
  listOption("--sid <sids>", "select these hosts"),
  option("--coven <label>", "select the hosts with this coven (host group)"),
  option("--incarnation <name>", "select the hosts of this incarnation (service instance)"),
  STATUS,
  option("--all", "select all hosts"),
];
const SSH_PROVIDER = option(
  "--ssh-provider <name>",
  "name of the SSH identity (credentials for logging in to hosts) from the Keeper's configuration",
);
const SSH_OPTIONS = [
  integerOption("--port <port>", "SSH port"),
  option("--user <name>", "SSH user"),
  option("--address <host>", "name or address to connect to; default: the host's SID"),
  option("--jump <host>", "jump host, as [USER@]HOST[:PORT]"),
  option("--sudo", "run the tasks with sudo, which must need no password"),
  option("--no-sudo", "run the tasks as the SSH user"),
  option("--sudo-user <name>", "user that sudo switches to; default: root"),
  option("--soul-path <path>", "path of the agent executable on the host"),
  SSH_PROVIDER,
];
const SSH_NAMES = { port: "ssh_port", user: "ssh_user", address: "ssh_host", jump: "ssh_jump" };
const REF = option("--ref <ref>", "Git tag, branch or full commit hash");
const REFRESH = option(
  "--refresh <duration>",
  "how long to cache the commit that a Git ref points to",
);

export const REGISTRY_VERBS: readonly Verb[] = [
  {
    usage: "souls list",
    about: "list hosts",
    options: [
      listOption("--coven <labels>", "only hosts with all of these covens (group labels)"),
      STATUS,
      option("--transport <transport>", "only hosts with this transport: agent or ssh"),
      LIMIT,
    ],
    ask: "GET /souls",
    columns: "sid transport status covens last_seen_at last_seen_by_kid agent_version",
  },
  {
    usage: "souls get <sid>",
    about: "show a host",
    ask: "GET /souls/{sid}",
    hides: ["requested_at"],
  },
  {
    usage: "souls soulprint <sid>",
    about: "show the facts that a host reported",
    ask: "GET /souls/{sid}/soulprint",
  },
  {
    usage: "souls history <sid>",
    about: "list the runs that included a host",
    options: [NEWEST],
    ask: "GET /souls/{sid}/history",
    columns: "apply_id kind incarnation scenario status started_at",
  },
  {
    usage: "souls create <sid>",
    about: "register a host and show its one-time token",
    options: [
      option("--transport <transport>", "how the Keeper reaches the host: agent or ssh").default(
        "agent",
      ),
      listOption("--coven <labels>", "covens (group labels) of the host"),
      keyValueOption("--trait <key=value>", "key-value attribute of the host"),
      option("--note <text>", "free-text note about the host"),
    ],
    rename: { coven: "covens", trait: "traits" },
    ask: "POST /souls",
    hides: ["requested_at"],
  },
  {
    usage: "souls import <inventory...>",
    about: "register or update the hosts of an Ansible inventory as SSH hosts",
    options: [
      listOption("--host <pattern>", "import only the hosts and groups that match"),
      SSH_PROVIDER,
      option("--dry-run", "show the changes without making them"),
    ],
    columns: "sid result changes",
    ask: async (client, fields) =>
      (await import("./import_inventory.ts")).importInventory(client, {
        ...fields,
        inventory: fields.inventory as string[],
      }),
  },
  {
    usage: "souls issue-token <sid>",
    about: "issue a new one-time token for a host",
    options: [
      option("--force", "replace the host's existing unused token for onboarding").default(false),
    ],
    ask: "POST /souls/{sid}/issue-token?force={force}",
  },
  {
    usage: "souls revoke <sid>",
    about: "revoke the certificate of a host",
    options: [REASON],
    ask: "POST /souls/{sid}/revoke",
  },
  {
    usage: "souls delete <sid>",
    about: "remove a host from the registry",
    ask: "DELETE /souls/{sid}",
  },
  {
    usage: "souls transport <sid> <transport>",
    about: "set how the Keeper reaches a host: agent or ssh",
    ask: "PUT /souls/{sid}/transport",
  },
  {
    usage: "souls coven <mode> <labels...>",
    about: "append, remove or replace the covens (group labels) of the selected hosts",
    options: [
      ...SELECTOR,
      option(
        "--dry-run",
        "only count the selected hosts, without changing their covens (group labels)",
      ),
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
    usage: "souls traits <mode> <traits...>",
    about: "merge or replace (KEY=VALUE) or remove (KEY) traits of the selected hosts",
    options: [...SELECTOR, option("--dry-run", "only count the hosts that would change")],
    rename: { sid: "sids" },
    ask: (client, { mode, traits, dry_run, ...selector }) =>
      client.ask("POST /souls/traits", { ...parseTraitChange(mode, traits), dry_run, selector }),
  },
  {
    usage: "souls ssh-target set <sid>",
    about: "set the SSH connection settings of a host",
    details: `\
Short names, addresses and jump hosts could lead to any machine, so only an operator whose
permission has no scope can set them. The key of a jump host must be known too.
To reuse a revoked host, remove it from its incarnations, delete it and create it again.`,
    options: SSH_OPTIONS,
    rename: SSH_NAMES,
    ask: "PUT /souls/{sid}/ssh-target",
  },
  {
    usage: "souls ssh-target bulk-set",
    about: "set the SSH connection settings of all hosts with the given covens",
    options: [
      listOption("--coven <labels>", "select the hosts with all of these covens")
        .makeOptionMandatory(),
      ...SSH_OPTIONS,
    ],
    rename: SSH_NAMES,
    columns: "sid ssh_target",
    async ask(client, { coven, ...target }) {
      const items = [];
      for (const { sid } of (await client.list("GET /souls", { coven })).items) {
        items.push(await client.ask("PUT /souls/{sid}/ssh-target", { sid, ...target }));
      }
      if (items.length === 0) {
        throw new CodedError("notFound", `No host has the coven "${coven}" (a group label)`);
      }
      return { items };
    },
  },
  {
    usage: "service register <name>",
    about: "register a service",
    options: [
      requiredOption("--git <url>", "URL of the Git repository"),
      requiredOption(REF.flags, REF.description),
      REFRESH,
    ],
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
    about: "change the repository of a service, or the Git ref for new incarnations",
    options: [option("--git <url>", "URL of the Git repository"), REF, REFRESH],
    ask: "PATCH /services/{name}",
  },
  {
    usage: "service deregister <name>",
    about: "remove a service from the registry",
    ask: "DELETE /services/{name}",
  },
  {
    usage: "service refs <name>",
    about: "list the Git tags and branches of a service",
    ask: "GET /services/{name}/refs",
    columns: "name type commit",
  },
  {
    usage: "service scenarios <name>",
    about: "show the scenarios of a service and their input fields",
    options: [REF],
    ask: "GET /services/{name}/scenarios",
    hides: ["scenarios"],
  },
  { usage: "settings get", about: "show the settings", ask: "GET /settings" },
  {
    usage: "settings set",
    about: "set the default Git repository URL for destinies",
    options: [
      requiredOption(
        "--default-destiny-source <url>",
        'Git URL; "{name}" stands for the destiny name',
      ),
    ],
    ask: "PUT /settings",
  },
  {
    usage: "provider create <name>",
    about: "register a cloud account",
    options: [
      requiredOption("--type <type>", "type of the cloud provider"),
      requiredOption("--region <region>", "cloud region"),
      option("--credentials-ref <ref>", "existing credentials in Vault, as vault:MOUNT/PATH"),
      option("--credentials-file <file>", "YAML or JSON file with credentials to store in Vault"),
      option("--fqdn-suffix <domain>", "DNS domain of the provider's machines"),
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
    about: "register a template for cloud machines",
    options: [
      requiredOption("--provider <name>", "provider that creates the machines"),
      option("--params-file <file>", "YAML or JSON file with the machine parameters"),
      option("--cloud-init-file <file>", "file with cloud-init user data"),
    ],
    ask: "POST /profiles",
  },
  {
    usage: "profile list",
    about: "list profiles",
    options: [
      option("--provider <name>", "only the profiles (machine templates) of this cloud provider"),
      LIMIT,
    ],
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
