module andamio/toolbox

go 1.27.0
