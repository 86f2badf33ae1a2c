// Runs before anything is drawn, so that a page with a dark theme does not start with a light one.
const theme = localStorage.getItem('quorate.theme');
if (theme) document.documentElement.dataset.theme = theme;
