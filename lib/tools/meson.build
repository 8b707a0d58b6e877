# The commands of the program `litefs`, and what it needs to run an application. They are no part of liblitefs.
tools_sources = []
subdir('client')
subdir('ltx')
subdir('transfer')
subdir('daemon')
subdir('cli')
