// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The core types of the resource model: metadata, typed resources and resource type declarations.
 *
 * @module
 */

import type { DescMessage, MessageShape } from "@bufbuild/protobuf";

/** The life cycle phase. `tearingDown` means marked for deletion, but not deleted yet. */
export type Phase = "running" | "tearingDown";

/** A point in time with the precision of a protobuf timestamp. */
export interface Instant {
  readonly seconds: bigint;
  readonly nanos: number;
}

/** Whole milliseconds since the Unix epoch; 0 for `undefined`. */
export function instantMs(instant: Instant | undefined): number {
  return instant === undefined
    ? 0
    : Number(instant.seconds) * 1000 + Math.floor(instant.nanos / 1e6);
}

/**
 * When a resource was last written, by the server's clock. In version 1, `updated` comes from the
 * client.
 */
export function writtenMs({ version, created, updated }: Metadata): number {
  return instantMs(version === 1 ? created : updated);
}

/** Names one resource. */
export interface Ref {
  readonly namespace: string;
  readonly type: string;
  readonly id: string;
}

/** Names all resources of one type in one namespace. */
export interface Kind {
  readonly namespace: string;
  readonly type: string;
}

/** The metadata of a resource. Immutable: a change creates a new object. */
export interface Metadata extends Ref {
  /** Starts at 1 and increases with each write. 0 is encoded as the text `undefined`. */
  readonly version: number;
  /** The only writer that may change the resource; empty if a user created it. */
  readonly owner: string;
  readonly phase: Phase;
  readonly created: Instant | undefined;
  readonly updated: Instant | undefined;
  readonly finalizers: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

/** A client's request to change one resource. For a deletion, it carries the stored content. */
export interface Change<S extends DescMessage = DescMessage> {
  readonly verb: "create" | "update" | "teardown" | "destroy";
  readonly metadata: Metadata;
  readonly spec: MessageShape<S>;
  /** The resource before the change, where there is one. */
  readonly stored?: { readonly metadata: Metadata; readonly spec: MessageShape<S> } | undefined;
}

/** Reports that a field violates a rule. The value, if given, is shown in the error. */
export type Refuse = (field: string, rule: string, value?: unknown) => void;

/** The API access to a type: none, read-only, or writable with validation. */
export type Access<S extends DescMessage> = "hidden" | "readOnly" | {
  validate(change: Change<S>, refuse: Refuse): void;
};

/**
 * The writer of a type: a controller, API clients, both (each with its own resources), another
 * source file given by path, or nobody yet.
 */
export type Writer = "controller" | "clients" | "clientsAndController" | `${string}.ts` | "nobody";

/** How clients display a type: the content of its ResourceDefinition. */
export interface TypeDisplay {
  /** Singular name as shown to people, for example `Link`; derived from the type by default. */
  readonly displayType: string;
  readonly aliases: readonly string[];
  /** Columns of a table beside namespace, type, ID and version; the paths use YAML keys. */
  readonly printColumns: readonly { readonly name: string; readonly jsonPath: string }[];
  readonly sensitive: boolean;
}

/**
 * The declaration of one resource type. Its name is part of the TypeScript type: two types that share
 * a schema cannot be mixed up.
 */
export interface ResourceType<S extends DescMessage = DescMessage, N extends string = string> {
  /** The name on the wire and in the store, for example `Links.omni.sidero.dev`. */
  readonly type: N;
  /** The namespace in which the type lives. */
  readonly namespace: string;
  readonly schema: S;
  readonly writer: Writer;
  /** The permissions that callers need. The server defines their format. */
  readonly permissions?: object;
  readonly access: Access<S>;
  readonly display: TypeDisplay;
  /** Whether its resources survive a restart; those of `ephemeral` types live in memory only. */
  readonly ephemeral: boolean;
}

/** The argument of {@linkcode defineResource}. Optional fields have defaults. */
export interface ResourceDeclaration<S extends DescMessage, N extends string> {
  readonly type: N;
  readonly namespace: string;
  readonly schema: S;
  readonly writer: Writer;
  readonly permissions?: object;
  readonly access: Access<NoInfer<S>>;
  readonly display?: Partial<TypeDisplay>;
  readonly ephemeral?: boolean;
}

/** Names one resource of a type. */
export function refOf({ namespace, type }: Kind, id: string): Ref {
  return { namespace, type, id };
}

/** Declares a resource type. */
export function defineResource<const S extends DescMessage, const N extends string>(
  declaration: ResourceDeclaration<S, N>,
): ResourceType<S, N> {
  const { display = {}, ephemeral = false, ...rest } = declaration;
  const plural = declaration.type.slice(0, declaration.type.indexOf("."));
  return {
    ...rest,
    ephemeral,
    display: {
      displayType: display.displayType ??
        plural.replace(/ies$/, "y").replace(/(?<=us|ss|ch)es$|s$/, ""),
      aliases: display.aliases ?? [],
      printColumns: display.printColumns ?? [],
      sensitive: display.sensitive ?? false,
    },
  };
}

/** The spec of a type as a decoded message. */
export type SpecOf<T extends ResourceType> = MessageShape<T["schema"]>;

/** A resource of a declared type, decoded. Immutable. */
export interface Resource<T extends ResourceType> {
  readonly metadata: Metadata;
  readonly spec: SpecOf<T>;
}

/** The current resources of a watched type, by ID. */
export type LiveView = <T extends ResourceType>(type: T) => ReadonlyMap<string, Resource<T>>;
