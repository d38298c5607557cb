// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Building blocks for validating the resources that clients write. All invalid fields of a change
 * are reported in one error.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { CodedError } from "../lib/base/errors.ts";
import { parseMachineId } from "../lib/base/ids.ts";
import type { Change, Metadata, Refuse, Resource, ResourceType } from "../lib/cosi/resource.ts";
import type { AccessPolicySpec } from "../proto/gen/omni/specs_pb.ts";

/** What rules can use: the current state, and parsers for patches, selectors and policies. */
export interface RuleContext {
  find<T extends ResourceType>(type: T, id: string): Resource<T> | undefined;
  /** Like `find`, but without the earlier changes of the same change set. */
  findCommitted<T extends ResourceType>(type: T, id: string): Resource<T> | undefined;
  /** Whether a resource is being removed, also by a parallel request that is not yet committed. */
  isLeaving(type: ResourceType, id: string): boolean;
  /** The resources whose labels have these values. */
  list<T extends ResourceType>(
    type: T,
    labels?: Readonly<Record<string, string>>,
  ): readonly Resource<T>[];
  /** Throws a `CodedError` that says why the bytes cannot be read. */
  decompress(bytes: Uint8Array): Uint8Array;
  /** Reports the errors and the failing tests of an access policy. */
  checkAccessPolicy(spec: AccessPolicySpec, refuse: Refuse): void;
  /** Validates data against a provider's JSON Schema and returns the errors. */
  faultsBySchema(schema: string, data: string): readonly string[];
  /** Validators by kind of text. Each returns an error message, or `undefined` for valid text. */
  readonly problemOf: Readonly<
    Record<
      | "labelSelector"
      | "diskSelector"
      | "job"
      | "overlay"
      | "hooks"
      | "gitUrl"
      | "hostKeys"
      | "account"
      | "caBundle",
      (text: string) => string | undefined
    > & {
      patch(text: string, readers: PatchReaders): string | undefined;
      healthChecks(text: string, stored: string | undefined): string | undefined;
    }
  >;
}

/** The part of a {@linkcode RuleContext} that reads the state. */
export type StateLookups = Pick<RuleContext, "find" | "list" | "isLeaving">;

/** A validation rule. It reports each problem of a change through `refuse`. */
export type Rule<S extends DescMessage> = (
  change: Change<S>,
  refuse: Refuse,
  context: RuleContext,
) => void;

/** The rules of one type. */
export interface TypeRules<S extends DescMessage = DescMessage> {
  readonly type: ResourceType<S>;
  /** Rules about the structure of the resource itself. */
  readonly form: readonly Rule<S>[];
  /**
   * Rules about referenced resources and embedded texts. They run only if the `form` rules pass, so
   * a missing label is not also reported as a missing cluster.
   */
  readonly meaning?: readonly Rule<S>[];
}

/** Declares the rules of a type, for `rulebook.ts`. */
export function defineRules<S extends DescMessage>(rules: TypeRules<S>): TypeRules {
  // The cast is safe: rules are looked up by resource type, so they receive only that type's spec.
  return rules as unknown as TypeRules;
}

/**
 * Runs rules on a change.
 *
 * @throws CodedError `invalidArgument` with all reported problems.
 */
export function applyRules(
  change: Change,
  rules: readonly Rule<DescMessage>[],
  context: RuleContext,
): void {
  const problems: string[] = [];
  const refuse: Refuse = (field, rule, value) => {
    const current = value === undefined ? "" : `: got ${JSON.stringify(value)}`;
    problems.push(`${field} ${rule}${current}`);
  };
  for (const rule of rules) rule(change, refuse, context);
  if (problems.length === 0) return;
  const { verb, metadata } = change;
  throw new CodedError(
    "invalidArgument",
    `Cannot ${verb} ${metadata.type} "${metadata.id}": ${problems.join("; ")}`,
    { details: { problems } },
  );
}

/** Whether a change is a create or an update. */
export function isWrite({ verb }: Pick<Change, "verb">): boolean {
  return verb === "create" || verb === "update";
}

/** Limits a rule to creates and updates. */
export function onWrite<S extends DescMessage>(rule: Rule<S>): Rule<S> {
  return (change, refuse, context) => {
    if (isWrite(change)) rule(change, refuse, context);
  };
}

/** Limits a rule to removals. */
export function onRemoval<S extends DescMessage>(rule: Rule<S>): Rule<S> {
  return (change, refuse, context) => {
    if (!isWrite(change)) rule(change, refuse, context);
  };
}

/** Requires a label with a non-empty value. */
export function requireLabel({ labels }: Metadata, name: string, refuse: Refuse): void {
  if (Object.hasOwn(labels, name) && labels[name] !== "") return;
  refuse(`metadata.labels["${name}"]`, "is required");
}

/** A rule that refuses changes to these labels after the resource is created. */
export function fixedLabels<S extends DescMessage>(...names: readonly string[]): Rule<S> {
  return ({ metadata, stored }, refuse) => {
    if (stored === undefined) return;
    for (const name of names) {
      const [before, after] = [stored.metadata.labels[name], metadata.labels[name]];
      if (before === after) continue;
      refuse(`metadata.labels["${name}"]`, `must stay ${JSON.stringify(before ?? null)}`, after);
    }
  };
}

/** A rule that requires the ID to be a machine's UUID in lower case. */
export function requireMachineId<S extends DescMessage>(): Rule<S> {
  return onWrite(({ metadata }, refuse) => {
    if (parseMachineId(metadata.id) === metadata.id) return;
    refuse("metadata.id", "must be a machine's UUID in lower case", metadata.id);
  });
}

/** Whether two values differ, compared by their JSON form. */
export function hasChanged(before: unknown, after: unknown): boolean {
  return stable(before) !== stable(after);
}

function stable(value: unknown): string {
  return JSON.stringify(value, (_, item) => typeof item === "bigint" ? String(item) : item) ?? "";
}

/** The path of an annotation, for a validation error. */
export function annotationField(name: string): string {
  return `metadata.annotations["${name}"]`;
}

/** The Talos versions that decide whether a patch may have unknown documents, and unknown fields. */
export interface PatchReaders {
  readonly documents: string | undefined;
  readonly fields: string | undefined;
}
