// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects the mistakes in a template, each with its file and line. @module */

import { CodedError, detailOf } from "../../lib/base/errors.ts";
import type { YamlNode, YamlText } from "../../lib/lang/yaml/node.ts";

/** A line of a file. */
export interface Location {
  readonly file: string;
  readonly line: number;
}

/** A mistake in a template, or in a file that it names. */
export interface Fault extends Location {
  readonly message: string;
}

/** A key of a mapping, or an index of a list. */
type Step = string | number;

const MAX_LISTED = 50;

/** An `invalidArgument` error that lists the faults, one per line. */
export function faultError(faults: readonly Fault[]): CodedError {
  const lines = faults.slice(0, MAX_LISTED).map(({ file, line, message }) =>
    `${file}:${line}: ${message}`
  );
  if (faults.length > MAX_LISTED) lines.push(`and ${faults.length - MAX_LISTED} more`);
  const message = lines.length === 1
    ? lines.join()
    : [`The cluster template has ${faults.length} errors:`, ...lines].join("\n  ");
  return new CodedError("invalidArgument", message, { details: { faults } });
}

/** The faults in an error of this package; none for any other error. */
export function faultsOf(error: unknown): readonly Fault[] {
  return detailOf(error, "faults") as readonly Fault[] | undefined ?? [];
}

/** Remembers where each mapping and list of the model was written, and collects faults. */
export class FaultList {
  readonly #faults = new Map<string, Fault>();
  readonly #nodes = new Map<object, YamlNode>();
  readonly #refused = new Map<object, Set<Step | undefined>>();

  constructor(readonly file: string, readonly text: YamlText) {}

  /** Records the syntax node from which a part of the model was read. */
  remember(part: object, node: YamlNode): void {
    this.#nodes.set(part, node);
  }

  /** The syntax node of a field. */
  nodeOf(part: object, key: string): YamlNode | undefined {
    const node = this.#nodes.get(part);
    return node?.kind === "map" ? node.entries.find((each) => each.key === key)?.value : undefined;
  }

  /** The location of an offset in the template. */
  at(offset: number): Location {
    return { file: this.file, line: this.text.position(offset).line };
  }

  /** The location of a field or an item; if that is absent, the location of `part`. */
  locate(part: object, step?: Step): Location {
    const node = this.#nodes.get(part);
    const offset = node?.kind === "map"
      ? node.entries.find(({ key }) => key === step)?.keyOffset
      : node?.kind === "seq" && typeof step === "number"
      ? node.items[step]?.offset
      : undefined;
    return this.at(offset ?? node?.offset ?? 0);
  }

  /** Adds a fault at a location. */
  add({ file, line }: Location, message: string): void {
    this.#faults.set(`${file}:${line}:${message}`, { file, line, message });
  }

  /** Adds a fault of a field, unless it has one: an unreadable field is not also missing. */
  refuse(part: object, step: Step | undefined, message: string): void {
    const steps = this.#refused.get(part) ?? new Set();
    if (steps.has(step)) return;
    this.#refused.set(part, steps.add(step));
    this.add(this.locate(part, step), message);
  }

  /** Whether a field has a fault; without `step`, whether any field has one. */
  hasFaults(part: object, step?: Step): boolean {
    const steps = this.#refused.get(part);
    return steps !== undefined && (step === undefined || steps.has(step));
  }

  /** Throws if there are faults. Those of the template come first, in the order of its lines. */
  check(): void {
    if (this.#faults.size === 0) return;
    const rank = ({ file, line }: Fault) => file === this.file ? line : Number.MAX_SAFE_INTEGER;
    throw faultError([...this.#faults.values()].sort((a, b) => rank(a) - rank(b)));
  }
}
