// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives the site settings to machines in maintenance mode, which need them to pull an installer.
 * They also get their marked config patches. A partial configuration takes effect without a reboot.
 *
 * Any holder of a join token can start such a machine, so only a cluster's member gets the
 * passwords of the proxy and the image factory.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, type FactsOf, first, follow, many, one, unread } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { MachineMaintenanceConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { ClusterSite } from "../../../resources/site/site.ts";
import { contractOf } from "../../../talos/config/contract.ts";
import { withServerDocuments } from "../../../talos/config/partial_config.ts";
import type { SecretValue } from "../../../talos/config/secret_values.ts";
import { type PlainDocument, siteDocuments, withoutPassword } from "../../../talos/config/site.ts";
import type { PartialEdits } from "../../../talos/partial_edits.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { factoryLoginOf, pinnedCredentials } from "../install/factory_credentials.ts";
import { CURRENT_SITE, MEMBER_SITE } from "../site_inputs.ts";
import { maintenanceDocuments } from "./maintenance_patches.ts";

const INPUTS = {
  site: CURRENT_SITE,
  memberSite: MEMBER_SITE,
  choices: unread(every(ClusterSite)),
  live: LIVE_STATUS,
  target: TARGET,
  version: first(many(TalosVersion, LABEL_CACHED_MACHINE)),
  current: one(MachineMaintenanceConfig),
  patches: many(ConfigPatch, LABEL_MACHINE),
  factory: pinnedCredentials(follow(
    one(ClusterMachine),
    ClusterConfigVersion,
    (member) => member?.metadata.labels[LABEL_CLUSTER],
  )),
};

interface Sources {
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
}

/** The action that replaces the server's documents on a machine. */
export interface ApplyDocuments {
  readonly target: TalosTarget;
  readonly documents: readonly PlainDocument[];
  readonly secrets: ReadonlyMap<string, SecretValue>;
}

/** The first Talos minor version that has one of the site's documents. */
const FIRST_MINOR = 8;

export function machineMaintenanceConfigController(
  { talos, patchText }: Sources & { readonly talos: PartialEdits },
): Controller {
  return defineController({
    name: "config.MachineMaintenanceConfigController",
    primary: Machine,
    inputs: INPUTS,
    output: MachineMaintenanceConfig,
    // Each reconcile waits for a machine, and a whole fleet may boot at once.
    concurrency: 64,
    plan: (_machine, facts) => planMaintenanceConfig(facts, { patchText }),
    act: (_machine, { target, documents, secrets }, { signal }) =>
      talos.editConfiguration(
        target,
        (present) => withServerDocuments(present, documents, secrets),
        { signal },
      ),
  });
}

/** Decides whether this boot of the machine still lacks its documents. */
function planMaintenanceConfig(
  facts: FactsOf<typeof INPUTS>,
  { patchText }: Sources,
): Plan<typeof MachineMaintenanceConfig, ApplyDocuments> {
  const { site, memberSite, live, target, current } = facts;
  const talos = facts.version?.spec.version ?? "";
  const minor = talosMinor(talos);
  const none = {
    kind: "destroy",
    reason: "the machine needs no documents in maintenance mode",
  } as const;
  // An installed machine keeps the documents over a reboot, so they may have to be removed later.
  if (live === undefined && current !== undefined) return { kind: "write", spec: current.spec };
  if (!target || minor < FIRST_MINOR || live?.stage !== Stage.MACHINE_STAGE_MAINTENANCE) {
    return none;
  }
  const patched = maintenanceDocuments(facts.patches, patchText, talos);
  if (typeof patched === "string") return wait(ConfigReason.InvalidConfig(patched));
  const ofSite = memberSite ??
    (site && { ...site, settings: withoutPassword(site.settings), secrets: new Map() });
  const login = factoryLoginOf(minor >= 12 ? facts.factory : undefined, true);
  // A patch replaces a document of the server that has the same kind and name.
  const documents = [
    ...new Map(
      [
        ...ofSite ? siteDocuments(ofSite.settings, contractOf(1, minor)) : [],
        ...login.patches,
        ...patched,
      ].map((document) => [`${document.kind}/${document.name}`, document]),
    ).values(),
  ];
  if (site === undefined && documents.length === 0 && current === undefined) return none;
  const secrets = new Map<string, SecretValue>([...ofSite?.secrets ?? [], ...login.secrets]);
  const versions = [...secrets.values()].map(({ version }) => version);
  const content = [documents.map((each) => writeYaml(each)), versions];
  const sha256 = createHash("sha256").update(JSON.stringify(content)).digest("hex");
  const spec = { boot: target.boot, sha256, siteRevision: ofSite?.revision ?? "" };
  const isApplied = current?.spec.boot === spec.boot && current.spec.sha256 === sha256;
  return { kind: "write", spec, ...isApplied ? {} : { action: { target, documents, secrets } } };
}
