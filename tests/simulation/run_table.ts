// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An in-memory version of the database tables of one Soul Stack run. `tests/keeper/` runs the same
 * simulation on PostgreSQL.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { toJson } from "../../soulstack/destiny/value.ts";
import type { RunOutcome } from "../../soulstack/keeper/ledger/driver.ts";
import {
  type Answer,
  END,
  type Lease,
  type Ledger,
  nameOf,
  type NewRequest,
} from "../../soulstack/keeper/ledger/ledger.ts";

export interface RunTable {
  readonly ledger: Ledger;
  /** Takes the lease as if the previous one had expired; `undefined` once the run has ended. */
  take(): Promise<Lease | undefined>;
  end(lease: Lease, verdict: RunOutcome): Promise<unknown>;
  /** Reads the status and state of the run's incarnation. */
  read(): Promise<[status: string, state: unknown]>;
}

export function tableInMemory(run: string): RunTable {
  const requests = new Map<
    string,
    NewRequest & { process: string | null; attempt: number; isOpen: boolean }
  >();
  const answers = new Map<string, Answer & { heardIn: number }>();
  const row = {
    epoch: 0,
    secrets: null as string | null,
    status: "applying",
    state: {} as unknown,
  };
  const under = <T>(lease: Lease | undefined, work: () => T) =>
    Promise.try(() => {
      if (lease && (lease.epoch !== row.epoch || row.status !== "applying")) {
        throw new CodedError("conflict", "Another driver");
      }
      return work();
    });
  const ledger: Ledger = {
    recall: () => Promise.resolve({ secrets: row.secrets, requests: [...requests.values()] }),
    hear: ({ epoch }) =>
      Promise.resolve(
        [...answers.values()].filter(({ heardIn }) => heardIn < epoch).map((each) =>
          Object.assign(each, { heardIn: epoch })
        ),
      ),
    pinSecrets: (lease, sealed) => under(lease, () => void (row.secrets = sealed)),
    plan: (lease, planned) =>
      under(lease, () => {
        for (const each of planned) {
          if (!requests.has(nameOf(each))) {
            requests.set(nameOf(each), { ...each, process: null, attempt: 0, isOpen: true });
          }
        }
      }),
    listOpen: (withDispatched) =>
      Promise.resolve(
        [...requests.values()].filter(({ isOpen, process }) =>
          isOpen && (withDispatched || !process)
        ).map((each) => ({ ...each, age_ms: 0, is_cancelled: false })),
      ),
    dispatch: (claims) =>
      Promise.resolve(claims.flatMap((claim) => {
        const request = requests.get(nameOf(claim));
        return request?.isOpen && (request.process ??= claim.process) === claim.process
          ? { ...request, attempt: ++request.attempt }
          : [];
      })),
    answer: (given, outcome, lease) =>
      under(lease, () => {
        for (const answer of given) {
          const [request, key] = [
            requests.get(nameOf(answer)),
            `${nameOf(answer)} ${answer.place}`,
          ];
          if (
            !request?.isOpen || (outcome === "unsent") !== (request.process === null) ||
            answers.has(key)
          ) continue;
          answers.set(key, { ...answer, heardIn: 0 });
          request.isOpen = answer.place !== END;
        }
      }),
  };
  return {
    ledger,
    take: () =>
      Promise.resolve(row.status === "applying" ? { run, epoch: ++row.epoch } : undefined),
    end: (lease, verdict) =>
      under(
        lease,
        () =>
          Object.assign(
            row,
            verdict.kind === "commit"
              ? { status: "ready", state: toJson(verdict.state ?? {}) }
              : { status: "error_locked" },
          ),
      ),
    read: () => Promise.resolve([row.status, row.state]),
  };
}
