// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads from an object's `managedFields` whether another tool has taken it over.
 *
 * Most other field managers have not: controllers inject CA bundles, autoscalers set replicas, and a
 * sync is expected to correct manual edits.
 *
 * @module
 */

import { asText, asTree, asTrees, type Tree, valueAt } from "../objects.ts";

/** These apply their objects again and again, so the time of their last write means nothing. */
const GITOPS_CONTROLLERS = /^(?:(?:helm|kustomize)-controller|flux-operator|argocd.*|fleetagent)$/;

/** These write only when somebody runs them. Helm's library takes the name of its program. */
const INSTALLERS = /^(?:helm|cilium|flux|kapp|terraform|pulumi.*|terraform-provider-(?!talos).*)$/i;

/** Who asks. */
export interface Applier {
  readonly fieldManager: string;
  /** An installer, such as Helm, counts only if it has written the object after this manager. */
  readonly succeedsInstallers?: boolean;
}

function entriesOf(live: Tree): readonly Tree[] {
  return asTrees(valueAt(live, "metadata", "managedFields"));
}

/** Talos writes as `talos`, and older versions of its client as `talosctl`. */
function isOwn({ manager }: Tree, { fieldManager }: Applier): boolean {
  return asText(manager).startsWith(fieldManager);
}

function isDeploymentTool({ manager, subresource }: Tree): boolean {
  return subresource === undefined &&
    [GITOPS_CONTROLLERS, INSTALLERS].some((names) => names.test(asText(manager)));
}

function findDeploymentTool(live: Tree, applier: Applier): string | undefined {
  const ownTime = entriesOf(live).find((entry) => isOwn(entry, applier))?.time;
  const isSucceeded = ({ manager, time }: Tree): boolean => {
    if (!applier.succeedsInstallers || !INSTALLERS.test(asText(manager))) return false;
    return ownTime === undefined || asText(time) <= asText(ownTime);
  };
  const tool = entriesOf(live).filter(isDeploymentTool).find((entry) => !isSucceeded(entry));
  return tool && asText(tool.manager);
}

function containersOf(workload: Tree): readonly Tree[] {
  return asTrees(valueAt(workload, "spec", "template", "spec", "containers"));
}

function hasNewerTag(container: Tree, other: Tree | undefined): boolean {
  const [version, otherVersion] = [container, other].map((each) =>
    /:v?(\d+(?:\.\d+)+)[^/]*$/.exec(asText(each?.image))?.[1]
  );
  if (version === undefined || otherVersion === undefined) return false;
  return version.localeCompare(otherVersion, "en", { numeric: true }) > 0;
}

/** The field manager that has given a container a newer image than the manifest has. */
function findUpgrader(live: Tree, manifest: Tree, applier: Applier): string | undefined {
  for (const container of containersOf(live)) {
    const { name } = container;
    const declared = containersOf(manifest).find((each) => each.name === name);
    if (!hasNewerTag(container, declared)) continue;
    const path = [
      "f:spec",
      "f:template",
      "f:spec",
      "f:containers",
      `k:${JSON.stringify({ name })}`,
    ];
    const owners = entriesOf(live).filter(({ fieldsV1 }) => valueAt(fieldsV1, ...path, "f:image"));
    if (owners.some((entry) => isOwn(entry, applier))) continue;
    if (owners[0] !== undefined) return asText(owners[0].manager);
  }
}

/** The field manager whose work would be undone by applying a manifest to a live object. */
export function findOtherManager(live: Tree, manifest: Tree, applier: Applier): string | undefined {
  return findDeploymentTool(live, applier) ?? findUpgrader(live, manifest, applier);
}

/** Whether pruning an object would take it away from another tool. */
export function isManagedElsewhere(live: Tree, applier: Applier): boolean {
  if (entriesOf(live).some(isDeploymentTool)) {
    return findDeploymentTool(live, applier) !== undefined;
  }
  // Helm 3 adopts an object with this annotation, and does not write it unless it differs.
  return valueAt(live, "metadata", "annotations", "meta.helm.sh/release-name") !== undefined;
}

/** The object without the field ownership of deployment tools; `undefined` if they own nothing. */
export function withoutDeploymentTools(live: Tree): Tree | undefined {
  if (!entriesOf(live).some(isDeploymentTool)) return undefined;
  const managedFields = entriesOf(live).filter((entry) => !isDeploymentTool(entry));
  return { ...live, metadata: { ...asTree(live.metadata), managedFields } };
}
