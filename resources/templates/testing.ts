// SPDX-License-Identifier: AGPL-3.0-or-later

/** Small templates and an in-memory state for the tests of this package. @module */

import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { ResourceDraft, State } from "../../lib/cosi/state/state.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { type ChangeSet, planSync, type SyncOptions } from "./change_set.ts";
import { keyOf, readExisting } from "./existing.ts";
import { loadTemplate, type RenderedTemplate } from "./load.ts";

/** The UUID of the machine with this number. */
export function machine(number: number): string {
  return `00000000-0000-4000-8000-${String(number).padStart(12, "0")}`;
}

/** The first six lines of a template for the cluster "c"; they end inside `kubernetes`. */
export const CLUSTER = `kind: Cluster
name: c
talos:
  version: v1.13.9
kubernetes:
  version: v1.34.1
`;

/** A control plane with machine 1, in three lines. */
export const CONTROL_PLANE = `---\nkind: ControlPlane\nmachines: [${machine(1)}]\n`;

/** Loads a template as `dir/t.yaml`. */
export function load(text: string, files: Record<string, string> = {}): Promise<RenderedTemplate> {
  const readFile = (path: string): string => {
    const found = files[path];
    if (found === undefined) throw new CodedError("notFound", `Cannot read file "${path}"`);
    return found;
  };
  return loadTemplate({ file: "dir/t.yaml", text, readFile });
}

/** Stores resources without validation or controllers. */
export class TestState implements Pick<State, "get" | "list"> {
  readonly resources = new Map<string, RawResource>();

  readonly get: State["get"] = (ref) => {
    const found = this.resources.get(keyOf(ref));
    return found ? Promise.resolve(found) : Promise.reject(new CodedError("notFound", ref.id));
  };

  readonly list: State["list"] = ({ type }, selection) => {
    const cluster = selection?.labelQueries?.[0]?.terms[0]?.values[0];
    const all = [...this.resources.values()].sort((a, b) => a.metadata.id < b.metadata.id ? -1 : 1);
    return Promise.resolve(
      all.filter(({ metadata }) =>
        metadata.type === type && metadata.labels[LABEL_CLUSTER] === cluster
      ),
    );
  };

  put({ metadata, protoSpec }: ResourceDraft): void {
    this.resources.set(keyOf(metadata), new RawResource({ ...metadata, version: 1 }, protoSpec));
  }

  async plan(text: string, options?: SyncOptions): Promise<ChangeSet> {
    const template = await load(text);
    return planSync(template, await readExisting(this, template), options);
  }

  /** Plans a sync, and writes its first `count` changes. */
  async sync(text: string, count = Infinity): Promise<ChangeSet> {
    const plan = await this.plan(text);
    for (const { verb, resource } of plan.changes.slice(0, count)) {
      if (verb === "delete") this.resources.delete(keyOf(resource.metadata));
      else this.put(resource);
    }
    return plan;
  }
}
