// The dialog for credentials. It covers the page, which keeps its state.

import { draw, h } from './dom.js';
import { command } from './parts.js';
import { tokenIn } from './token.js';

const COMMANDS = [
  'kubectl create serviceaccount viewer',
  'kubectl create clusterrolebinding viewer --clusterrole=view --serviceaccount=default:viewer',
  'kubectl create token viewer',
];

/** Shows the dialog and returns the token. */
export function signIn(why) {
  const dialog = document.getElementById('sign-in');
  return new Promise((done) => {
    const paint = (problem) => draw(dialog, h('form', {
      onsubmit: (event) => {
        event.preventDefault();
        const { token, problem: found } = tokenIn(event.target.elements.token.value);
        if (!token) return paint(found);
        dialog.close();
        draw(dialog);
        return done(token);
      },
    },
    h('h2', null, 'Sign in'),
    problem && h('p', { class: 'problem', role: 'alert' }, problem),
    h('label', { for: 'token' }, 'Token, or a kubeconfig that contains one'),
    h('textarea', {
      id: 'token', name: 'token', rows: 4, required: true, autofocus: true, spellcheck: 'false', autocomplete: 'off',
      // Enter submits the dialog: nobody types several lines here.
      onkeydown: (event) => {
        if (event.key !== 'Enter') return;
        event.preventDefault();
        event.target.form.requestSubmit();
      },
    }),
    h('button', { class: 'primary' }, 'Sign in'),
    h('details', null,
      h('summary', null, 'How to get a token'),
      h('p', null, 'For read access to everything except Secrets:'),
      COMMANDS.map(command),
      h('p', null, 'The token is stored only in this browser tab.'))));
    // Without credentials the page is useless, so Escape must not close the dialog.
    dialog.oncancel = (event) => event.preventDefault();
    paint(why);
    if (!dialog.open) dialog.showModal();
  });
}
