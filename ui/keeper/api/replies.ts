// SPDX-License-Identifier: AGPL-3.0-or-later

/** The replies of the Keeper's REST API, with the fields that the pages use. @module */

export type Json = null | boolean | number | string | readonly Json[] | JsonObject;
export type JsonObject = { readonly [key: string]: Json };

export interface Listing<T> {
  readonly items: readonly T[];
  readonly offset: number;
  readonly total: number;
}

export interface Grants {
  readonly aid: string;
  readonly granted: readonly string[];
}

export interface HostFacts {
  readonly hostname?: string;
  readonly os?: Partial<
    Record<"family" | "distro" | "version" | "arch" | "pkg_mgr" | "init_system", string>
  >;
  readonly kernel?: { readonly release?: string };
  readonly cpu?: { readonly count?: number; readonly model?: string };
  readonly memory?: { readonly total_mb?: number };
  readonly network?: {
    readonly primary_ip?: string;
    readonly interfaces?: readonly { name: string; ipv4?: string[]; ipv6?: string[] }[];
  };
}

export interface Soul {
  readonly sid: string;
  readonly transport: "agent" | "ssh";
  readonly status: string;
  readonly covens: readonly string[];
  readonly traits: JsonObject;
  readonly note: string;
  readonly agent_version: string | null;
  readonly ssh_target: JsonObject | null;
  readonly last_seen_at: string | null;
  readonly last_seen_by_kid: string | null;
  readonly registered_at: string;
  readonly typed_facts?: HostFacts | null;
}

export interface Incarnation {
  readonly name: string;
  readonly service: string;
  readonly service_version: string;
  readonly commit: string;
  readonly status: string;
  readonly status_details: {
    readonly apply_id?: string;
    readonly scenario?: string;
    readonly reason?: string;
  } | null;
  readonly drift_check: string | null;
  readonly last_run: string | null;
  readonly covens: readonly string[];
  readonly traits: JsonObject;
  readonly state: JsonObject;
  readonly created_scenario: string | null;
  readonly created_by_aid: string | null;
  readonly created_at: string;
  readonly updated_at: string;
}

export interface IncarnationWithHosts extends Incarnation {
  readonly left_out_hosts: readonly string[];
  readonly hosts: readonly { readonly sid: string; readonly role: string }[];
}

/** One field of an input contract. */
export interface Field {
  readonly type: string;
  readonly description?: string;
  readonly required?: boolean;
  readonly required_when?: string;
  readonly secret?: boolean;
  /** Absent if the default contains a secret. */
  readonly default?: Json;
  readonly has_default?: boolean;
  readonly prefill_from_state?: string;
  readonly enum?: readonly Json[];
  readonly pattern?: string;
  readonly format?: string;
  readonly example?: string;
  readonly allow_empty?: boolean;
  readonly vault_scope?: string;
  readonly unique?: boolean;
  readonly min?: number;
  readonly max?: number;
  readonly exclusive_min?: number;
  readonly exclusive_max?: number;
  readonly min_length?: number;
  readonly max_length?: number;
  readonly min_items?: number;
  readonly max_items?: number;
  readonly items?: Field;
  readonly properties?: Contract;
  readonly additional_properties?: Field | boolean;
}

export type Contract = Readonly<Record<string, Field>>;

export interface Scenario {
  readonly name: string;
  readonly description?: string;
  readonly kind: "create" | "destroy" | "operation";
  readonly input_schema: Contract;
  /** The input that an incarnation keeps for this scenario, and its version. */
  readonly reusable_input?: JsonObject;
  readonly input_version?: string;
}

/** The hosts and tasks that a run is limited to, and its batches. */
interface Selection {
  readonly limit_hosts?: readonly string[];
  readonly tags?: readonly string[];
  readonly skip_tags?: readonly string[];
  readonly skip_offline?: boolean;
  readonly batch?: string;
  readonly max_failures?: string;
}

export interface Run {
  readonly apply_id: string;
  readonly kind: string;
  readonly incarnation: string;
  readonly service: string;
  readonly scenario: string;
  readonly ref: string;
  readonly commit: string;
  readonly dry_run: boolean;
  readonly input: JsonObject;
  readonly selection: Selection | null;
  readonly is_partial: boolean;
  readonly can_apply: boolean;
  readonly drift_summary: Record<"clean" | "drifted" | "unsupported" | "failed", number> | null;
  readonly status: string;
  readonly error: string | null;
  readonly started_by_aid: string | null;
  readonly started_at: string;
  readonly finished_at: string | null;
}

interface RunHost {
  readonly sid: string;
  readonly status: string;
  readonly error_summary: string | null;
}

export interface RunWithHosts extends Run {
  readonly hosts: readonly RunHost[];
}

export interface RunStarted {
  readonly incarnation: string;
  readonly apply_id?: string;
}

export interface Task {
  readonly name: string;
  readonly module: string;
  readonly place: string;
}

export interface TaskResult extends Task {
  readonly sid: string;
  readonly plan_index: number;
  readonly status: string;
  readonly attempts: number;
  readonly notes: readonly string[];
  readonly diff: string;
  readonly error: string | null;
  readonly no_log: boolean;
  readonly output?: CommandOutput | null;
}

export interface CommandOutput {
  readonly stdout: string;
  readonly stderr: string;
  readonly truncated: boolean;
  readonly omitted: "secret" | "register" | "limit" | null;
}

export interface GridPage {
  readonly status: string;
  readonly waiting: string | null;
  readonly cursor: string;
  readonly has_more: boolean;
  readonly tasks: readonly Task[];
  readonly results: readonly { task: number; sid: string; plan_index: number; status: string }[];
}

export interface Timing {
  readonly name: string;
  readonly schedule_kind: string;
  readonly interval_seconds?: number;
  readonly cron_expr?: string;
  readonly time_zone?: string;
  readonly overlap_policy: string;
}

export interface Cadence extends Timing {
  readonly cadence_id: string;
  readonly enabled: boolean;
  readonly kind: string;
  readonly module?: string;
  readonly destiny?: string;
  readonly scenario_name?: string;
  readonly dry_run?: boolean;
  readonly batch?: string;
  readonly max_failures?: string;
  readonly target: {
    readonly all?: boolean;
    readonly sids?: readonly string[];
    readonly incarnations?: readonly string[];
    readonly service?: string;
    readonly coven?: readonly string[];
  };
  readonly next_run_at: string;
  readonly last_run_at?: string;
  readonly last_status?: string;
  readonly last_drift?: string;
  readonly last_error?: string;
  readonly last_skipped: boolean;
  readonly input?: JsonObject;
  readonly command?: string;
  readonly run_as_aid: string;
  readonly is_scoped: boolean;
  readonly removed_targets: readonly string[];
  readonly version?: string;
}

export interface Provider {
  readonly name: string;
  readonly type: string;
  readonly region: string;
  readonly credentials_ref: string | null;
  readonly fqdn_suffix: string | null;
  readonly created_at: string;
}

export interface Profile {
  readonly name: string;
  readonly provider: string;
  readonly params: JsonObject;
  readonly cloud_init: string | null;
  readonly created_at: string;
}
