// Leads from the used URL back to the pages, if this is the browser that the console has admitted.
'use strict';

async function resume() {
  const home = localStorage.getItem('home'); // set by console.js, perhaps for an earlier console on this port
  if (home === null) {
    return;
  }
  document.documentElement.hidden = true;
  const response = await fetch(`${home}static/icon.svg`).catch(() => null);
  if (response?.ok) {
    location.replace(home);
  } else {
    document.documentElement.hidden = false;
  }
}

resume();
