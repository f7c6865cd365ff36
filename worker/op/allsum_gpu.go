package op

// Launch only copies this rank's contribution. The device that runs the program performs the all-reduce afterwards.
func (AllSum) Launch(c *Launch) error { return c.copy(c.In[0].At) }
