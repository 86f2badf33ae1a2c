// Loads the program after the page has drawn its frame, because loading many modules at once would delay that.

const load = () => {
  // Loads all modules at the same time, instead of discovering them one after the other.
  document.head.append(document.getElementById('modules').content);
  import('./main.js');
};

// A page in a background tab is not drawn, but must be loaded, too.
if (document.hidden) load();
else requestAnimationFrame(() => setTimeout(load));
