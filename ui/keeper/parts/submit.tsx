// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends a form to the Keeper, and shows why it was refused. @module */

import { type ReactNode, useEffect, useRef, useState } from "react";
import { formatError } from "../../../lib/base/errors.ts";
import { Button } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { capitalize } from "../../core/text/format.ts";
import { type Client, describeFault, faultsOf, isEditConflict, isInDoubt } from "../api/client.ts";
import { useClient } from "../api/session.ts";

/** The state of a form's request. */
export interface Submission {
  /** Set while the request is in flight, as the reason why the form cannot be sent again. */
  readonly busy: string | false;
  readonly error: unknown;
  send(request: (client: Client) => Promise<unknown>): void;
  /** The violations of a request field such as `batch`, or of an input such as `$.port`. */
  errorAt(path: string): string | undefined;
  /** Hides the violations of a field that was edited. */
  dismiss(path: string): void;
}

export function useSubmission(): Submission {
  const client = useClient();
  const [state, setState] = useState<{ isBusy?: true; error?: unknown; edited?: string[] }>({});
  return {
    busy: state.isBusy ? "Waiting for the Keeper" : false,
    error: state.error,
    send(request) {
      if (state.isBusy) return;
      setState({ isBusy: true });
      Promise.resolve(client).then(request).then(
        () => setState({}),
        (error) => setState({ error }),
      );
    },
    errorAt(wanted) {
      if (state.edited?.includes(wanted)) return undefined;
      const rules = faultsOf(state.error).flatMap(({ path, message, input }) => {
        if (input) return input.path === wanted ? input.rule : [];
        return path === wanted || path.startsWith(`${wanted}.`) ? message : [];
      });
      return capitalize([...new Set(rules)].join("; ")) || undefined;
    },
    dismiss(path) {
      if (state.error === undefined || state.edited?.includes(path)) return;
      setState({ ...state, edited: [...state.edited ?? [], path] });
    },
  };
}

/** Lists all violations of a refused request, and moves the focus to the first invalid field. */
export function Refusal({ what, error }: { what: string; error: unknown }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const invalid = box.current?.closest("form")?.querySelector<HTMLElement>("[aria-invalid=true]");
    if (invalid) invalid.focus();
    else box.current?.scrollIntoView({ block: "nearest" });
  }, [error]);
  if (error === undefined) return null;
  if (isInDoubt(error)) {
    return (
      <div className="notice attention" role="alert" ref={box}>
        <strong>No reply has arrived</strong>
        The Keeper may have carried out the request. Before you {what}{" "}
        again, look at the runs or the audit log.
      </div>
    );
  }
  const faults = faultsOf(error);
  const isInput = faults.length > 0 && faults.every(({ input }) => input);
  return (
    <div className="notice attention" role="alert" ref={box}>
      <strong>Cannot {what}</strong>
      <Text lines value={isInput ? "The input is not valid" : formatError(error)} />
      {faults.length > 0 && (
        <ul>
          {faults.map((fault, index) => (
            <li key={index}>
              <Text value={describeFault(fault)} />
            </li>
          ))}
        </ul>
      )}
      {isEditConflict(error) && (
        <div className="row">
          <Button label="Discard my changes" run={() => location.reload()} />
        </div>
      )}
    </div>
  );
}

/** A dialog that sends one request, and closes when the Keeper has accepted it. */
export function RequestDialog(
  { title, submit, isDestructive, disabled, request, onClose, children }: {
    title: string;
    submit: string;
    isDestructive?: boolean;
    disabled?: string | false;
    request(client: Client): Promise<unknown>;
    onClose(): void;
    children: ReactNode;
  },
) {
  const { busy, error, send } = useSubmission();
  return (
    <Dialog title={title} onClose={onClose}>
      <Form
        submit={submit}
        kind={isDestructive ? "danger" : "primary"}
        disabled={busy || disabled}
        onSubmit={() => send((client) => request(client).then(onClose))}
      >
        {children}
        <Refusal what={submit.toLowerCase()} error={error} />
      </Form>
    </Dialog>
  );
}
