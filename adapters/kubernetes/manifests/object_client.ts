// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads, applies and deletes Kubernetes objects of any kind, using API discovery. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { formatObjectName, type ObjectName } from "../../../lib/lang/yaml/manifests.ts";
import { type KubernetesCaller, type KubernetesReply, SLOW_CALL_MS } from "../caller.ts";
import { asText, asTrees, parseTree, type Tree, valueAt } from "../objects.ts";
import { assertSuccess } from "../api_errors.ts";
import type { KubernetesTarget } from "../target.ts";

/** A reference to an object. Without a version, the cluster's preferred API version is used. */
export type ObjectRef = ObjectName & { readonly version?: string };

/** How an object is applied. */
export interface ApplyOptions {
  readonly fieldManager: string;
  readonly isDryRun: boolean;
  /** Takes ownership of fields that other field managers have set. */
  readonly isForced: boolean;
}

/** The client for one sync. It caches the results of API discovery. */
export class ObjectClient {
  readonly #caller: KubernetesCaller;
  readonly #target: KubernetesTarget;
  readonly #signal: AbortSignal;
  readonly #resources = new Map<string, readonly Tree[]>();
  /** No control plane answered the last request, so further requests would fail too. */
  isCutOff = false;

  constructor(caller: KubernetesCaller, target: KubernetesTarget, signal: AbortSignal) {
    this.#caller = caller;
    this.#target = target;
    this.#signal = signal;
  }

  /** Whether objects of the kind have a namespace; `undefined` for a kind that is not served. */
  async isNamespaced(ref: ObjectRef): Promise<boolean | undefined> {
    return (await this.#findKind(ref))?.isNamespaced;
  }

  async find(ref: ObjectRef): Promise<Tree | undefined> {
    const path = await this.#findPath(ref);
    return path === undefined ? undefined : await this.#read(path);
  }

  /** Runs a server-side apply and returns the resulting object. */
  async apply(ref: ObjectRef, object: Tree, options: ApplyOptions): Promise<Tree> {
    const { fieldManager, isDryRun, isForced } = options;
    const action = `apply ${formatObjectName(ref)}`;
    const path = await this.#findPath(ref);
    if (path === undefined) {
      const reason = `the cluster has no such kind in API version ${asText(object.apiVersion)}`;
      throw new CodedError("notFound", `Cannot ${action}: ${reason}`);
    }
    const query = `fieldManager=${fieldManager}&force=${isForced}${isDryRun ? "&dryRun=All" : ""}`;
    const reply = await this.#send("PATCH", `${path}?${query}&fieldValidation=Strict`, object);
    const answer = parseTree(reply.text);
    const causes = reply.status === 409 ? asTrees(valueAt(answer, "details", "causes")) : [];
    // Fields that this manager set without server-side apply also count as conflicts.
    const isOwn = ({ message }: Tree) => asText(message).includes(`with "${fieldManager}"`);
    if (!isForced && causes.length > 0 && causes.every(isOwn)) {
      return await this.apply(ref, object, { ...options, isForced: true });
    }
    assertSuccess(action, this.#target, reply);
    return answer;
  }

  /** Replaces a whole object. Throws `conflict` when its `resourceVersion` is no longer current. */
  async replace(ref: ObjectRef, object: Tree, fieldManager: string): Promise<void> {
    const action = `update ${formatObjectName(ref)}`;
    const path = await this.#findPath(ref);
    if (path === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot ${action}: the cluster has no such kind of Kubernetes object`,
      );
    }
    const reply = await this.#send("PUT", `${path}?fieldManager=${fieldManager}`, object);
    assertSuccess(action, this.#target, reply);
  }

  /** Deletes exactly the object that was read, not a newer object with the same name. */
  async remove(ref: ObjectRef, live: Tree): Promise<void> {
    const path = await this.#findPath(ref);
    if (path === undefined) return;
    const reply = await this.#send("DELETE", path, {
      propagationPolicy: "Background",
      preconditions: { uid: valueAt(live, "metadata", "uid") },
    });
    if (reply.status !== 404) assertSuccess(`delete ${formatObjectName(ref)}`, this.#target, reply);
  }

  async #findPath(ref: ObjectRef): Promise<string | undefined> {
    const kind = await this.#findKind(ref);
    if (kind === undefined) return undefined;
    const scope = kind.isNamespaced ? ["namespaces", ref.namespace || "default"] : [];
    return [kind.base, ...[...scope, kind.plural, ref.name].map(encodeURIComponent)].join("/");
  }

  async #findKind({ group, version, kind }: ObjectRef) {
    const root = group === "" ? "/api" : `/apis/${encodeURIComponent(group)}`;
    const versions = version !== undefined || group === ""
      ? [version ?? "v1"]
      : asTrees((await this.#read(root))?.versions).map((each) => asText(each.version));
    const isIt = (resource: Tree) => resource.kind === kind && !asText(resource.name).includes("/");
    for (const base of versions.map((each) => `${root}/${encodeURIComponent(each)}`)) {
      // Repeat discovery for a missing kind, because its CRD may have been created since.
      if (!this.#resources.get(base)?.some(isIt)) {
        this.#resources.set(base, asTrees((await this.#read(base))?.resources));
      }
      const found = this.#resources.get(base)?.find(isIt);
      if (found) {
        return { base, plural: asText(found.name), isNamespaced: found.namespaced === true };
      }
    }
  }

  async #read(path: string): Promise<Tree | undefined> {
    const reply = await this.#send("GET", path);
    if (reply.status === 404) return undefined;
    assertSuccess(`read ${path}`, this.#target, reply);
    return parseTree(reply.text);
  }

  async #send(method: string, target: string, object?: Tree): Promise<KubernetesReply> {
    const type = method === "PATCH" ? "application/apply-patch+yaml" : "application/json";
    const content = object && { headers: { "content-type": type }, body: toJson(object) };
    this.isCutOff = true;
    const reply = await this.#caller.call(this.#target, { method, target, ...content }, {
      signal: this.#signal,
      timeoutMs: SLOW_CALL_MS,
    });
    this.isCutOff = false;
    return reply;
  }
}

/** Keeps 64-bit integers exact, because CRD schemas use them as bounds. */
function toJson(object: Tree): string {
  const { rawJSON } = JSON as JSON & { rawJSON(text: string): unknown };
  return JSON.stringify(
    object,
    (_, value) => typeof value === "bigint" ? rawJSON(String(value)) : value,
  );
}
