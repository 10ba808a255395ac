module search-page

go 1.27.0
