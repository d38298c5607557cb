// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the user to sign in again before an action that needs a recent sign-in. @module */

import { type ReactNode, useState } from "react";
import { formatError } from "../../../lib/base/errors.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, TextField } from "../../core/parts/form.tsx";

/** The signed-in user, as the sign-in page's API describes it. */
interface Person {
  readonly identity: string;
  readonly isLocal: boolean;
  readonly isFresh: boolean;
}

async function callPage(action: string, fields: object = {}): Promise<{ person?: Person }> {
  const reply = await fetch(`/auth/api/${action}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(fields),
  });
  const answer = await reply.json();
  if (!reply.ok) throw new Error(answer.problem);
  return answer;
}

/** The problems of a plan that needs a recent sign-in. A plan is checked again before it applies. */
export async function signInProblems(): Promise<string[]> {
  const { person } = await callPage("view");
  return person?.isFresh ? [] : ["Your sign-in is no longer recent: cancel and try again."];
}

function SignInDialog(
  { person, onDone, onClose }: { person: Person; onDone(): void; onClose(): void },
) {
  const [password, setPassword] = useState("");
  const [problem, setProblem] = useState("");
  const submit = async (): Promise<void> => {
    if (password !== "") await callPage("password", { email: person.identity, password });
    if ((await callPage("view")).person?.isFresh) onDone();
    else setProblem("You have not signed in again yet.");
  };
  return (
    <Dialog title="Sign in again" onClose={onClose}>
      <Form
        needs="None"
        submit="Continue"
        onSubmit={() => submit().catch((error) => setProblem(formatError(error)))}
      >
        <p>This action needs a recent sign-in. Nothing has been changed yet.</p>
        {person.isLocal && (
          <TextField label="Password" type="password" value={password} onChange={setPassword} />
        )}
        <p>
          <a href="/auth/?again" target="_blank">Use a passkey or SSO in a new tab</a>, then
          continue here.
        </p>
        {problem && <Notice tone="attention">{problem}</Notice>}
      </Form>
    </Dialog>
  );
}

/** Returns a function that runs an action after a recent sign-in, and the dialog to render. */
export function useRecentSignIn(): [(action: () => void) => Promise<void>, ReactNode] {
  const [dialog, setDialog] = useState<ReactNode>();
  const close = (): void => setDialog(undefined);
  const afterSignIn = async (action: () => void): Promise<void> => {
    // If the request fails, the action's preview reports the error.
    const person = await callPage("view").then((view) => view.person, () => undefined);
    if (person === undefined || person.isFresh) return action();
    const done = (): void => {
      close();
      action();
    };
    setDialog(<SignInDialog person={person} onDone={done} onClose={close} />);
  };
  return [afterSignIn, dialog];
}
